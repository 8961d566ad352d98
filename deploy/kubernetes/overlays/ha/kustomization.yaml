# Runs the base deployment with two replicas on different nodes:
#
#   kubectl apply -k deploy/kubernetes/overlays/ha
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
resources:
  - ../../base
  - poddisruptionbudget.yaml
patches:
  - path: deployment.yaml
