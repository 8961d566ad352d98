# Extends overlays/publish for a cluster behind NAT. Names with private addresses are
# published with the public address, and are updated when that address changes. Edit the
# Corefile, then run:
#
#   kubectl apply -k deploy/kubernetes/overlays/wan
#   kubectl -n portolan create secret generic portolan-provider --from-file=token
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
resources:
  - ../publish
configMapGenerator:
  - name: portolan-gateway
    behavior: replace
    files: [Corefile]
generatorOptions:
  disableNameSuffixHash: true
