# Answers the names of Ingresses, Services and routes for clients outside the cluster.
# Put your zone into the Corefile, then run:
#
#   kubectl apply -k deploy/kubernetes/base
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
resources:
  - namespace.yaml
  - rbac.yaml
  - deployment.yaml
  - service.yaml
  - networkpolicy.yaml
# To use an image in your own registry, set newName and newTag.
images:
  - name: portolan.invalid/portolan
    # newName: registry.example.org/portolan
    # newTag: VERSION
configMapGenerator:
  - name: portolan-gateway
    files: [Corefile]
generatorOptions:
  # Portolan reloads changed files, so a ConfigMap change needs no new pods.
  disableNameSuffixHash: true
