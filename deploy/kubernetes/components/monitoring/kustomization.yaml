# Adds scraping and alerts for the Prometheus Operator to the base or any overlay. List
# this directory under `components:` in one kustomization, or apply it afterward:
#
#   kubectl apply -k deploy/kubernetes/components/monitoring
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - servicemonitor.yaml
  - prometheusrule.yaml
