apiVersion: v1
kind: Service
metadata:
  name: portolan-gateway
  # To give your router a fixed address to forward to, uncomment the line for
  # Cilium or for MetalLB:
  # annotations: {lbipam.cilium.io/ips: 192.0.2.53}
  # annotations: {metallb.io/loadBalancerIPs: 192.0.2.53}
spec:
  type: LoadBalancer
  # With Cluster, all queries appear to come from a node, so every client may use
  # `forward`. Use Local if this Service is reachable from the Internet, or to log real
  # client addresses.
  externalTrafficPolicy: Cluster
  selector:
    app.kubernetes.io/name: portolan-gateway
  # Use port 54 if the load balancer uses the nodes' addresses and their port 53 is
  # already in use.
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp, protocol: TCP}
