# A separate Service keeps the metrics port off the load balancer.
apiVersion: v1
kind: Service
metadata:
  name: portolan-metrics
  namespace: portolan
  labels:
    app.kubernetes.io/name: portolan-metrics
    app.kubernetes.io/part-of: portolan
    k8s-gateway.dns/ignore: "true"
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/part-of: portolan
  ports:
    - {name: metrics, port: 9153, targetPort: metrics, protocol: TCP}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: portolan
  namespace: portolan
spec:
  # The alerts select job="portolan".
  jobLabel: app.kubernetes.io/part-of
  selector:
    matchLabels:
      app.kubernetes.io/name: portolan-metrics
  endpoints:
    - {port: metrics, interval: 15s}
