# Runs a DNS forwarder with hosts files on each node:
#
#   kubectl apply -k deploy/kubernetes
#
# docs/install/kubernetes.md describes the other deployments.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
resources:
  - namespace.yaml
  - daemonset.yaml
  - service.yaml
# To use an image in your own registry, set newName and newTag.
images:
  - name: portolan.invalid/portolan
    # newName: registry.example.org/portolan
    # newTag: VERSION
configMapGenerator:
  - name: portolan-corefile
    files: [Corefile]
  - name: portolan-hosts
    files: [hosts]
generatorOptions:
  # Portolan reloads changed files, so a ConfigMap change needs no new pods.
  disableNameSuffixHash: true
