# Values for the chart of k8s_gateway, version 3.7. An existing release needs
# only `image`: see docs/migrate/k8s_gateway.md.
image:
  registry: ghcr.io
  repository: portolan-dns/portolan
  tag: latest

domain: example.org
watchedResources: [Ingress, Service, HTTPRoute]

service:
  # Off in the chart. Clients need TCP for large answers.
  useTcp: true

resources:
  requests: {cpu: 50m, memory: 32Mi}
  limits: {memory: 128Mi}

# The "restricted" Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
