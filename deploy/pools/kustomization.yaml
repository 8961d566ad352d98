# Deploys the example pool on Kubernetes. Put the addresses of your web servers into
# kubernetes.yaml and their health check path into the Corefile, then run:
#
#   kubectl apply -k deploy/pools
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
resources:
  - ../kubernetes
configMapGenerator:
  - name: portolan-corefile
    behavior: replace
    files: [Corefile]
generatorOptions:
  disableNameSuffixHash: true
patches:
  - target: {group: apps, version: v1, kind: DaemonSet, name: portolan}
    path: kubernetes.yaml
