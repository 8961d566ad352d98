# Publishes the cluster's names to a DNS provider, without answering queries from
# clients. It can run alongside the base deployment. Put your zone and owner into the
# Corefile, then run:
#
#   kubectl apply -k deploy/kubernetes/overlays/publish
#   kubectl -n portolan create secret generic portolan-provider --from-file=token
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
nameSuffix: -publish
resources:
  - ../../base
configMapGenerator:
  - name: portolan-gateway
    behavior: replace
    files: [Corefile]
generatorOptions:
  disableNameSuffixHash: true
patches:
  - path: deployment.yaml
  # Outgoing connections are not restricted, because a webhook or a router may use any port.
  - target: {kind: NetworkPolicy}
    patch: |
      - {op: remove, path: /spec/ingress/0}
      - {op: remove, path: /spec/egress}
      - {op: replace, path: /spec/policyTypes, value: [Ingress]}
      - {op: replace, path: /spec/podSelector/matchLabels, value: {app.kubernetes.io/name: portolan-gateway-publish}}
  - patch: |
      $patch: delete
      apiVersion: v1
      kind: Service
      metadata: {name: portolan-gateway}
