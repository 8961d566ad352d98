apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: portolan-gateway
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: portolan-gateway
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: 1053, protocol: UDP}
        - {port: 1053, protocol: TCP}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - {port: 9153, protocol: TCP}
  egress:
    - ports:
        # Allow queries to upstream DNS servers, and dynamic updates (RFC 2136).
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 853, protocol: TCP}
        # Allow DNS provider APIs, and the Kubernetes API server at its port after NAT.
        - {port: 443, protocol: TCP}
        - {port: 6443, protocol: TCP}
        # Allow STUN, in case the Corefile has wan-address.
        - {port: 3478, protocol: UDP}
