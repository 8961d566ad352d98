apiVersion: apps/v1
kind: Deployment
metadata:
  name: portolan-gateway
spec:
  # These pods use a different label, so that the base Service sends them no queries.
  selector:
    matchLabels:
      app.kubernetes.io/name: portolan-gateway-publish
  # Run only one publisher at a time. Published records remain during a restart.
  strategy:
    type: Recreate
    rollingUpdate: null
  template:
    metadata:
      labels:
        app.kubernetes.io/name: portolan-gateway-publish
    spec:
      # The provider may be a Service of this cluster.
      dnsPolicy: ClusterFirst
      containers:
        - name: portolan
          # This works with any health port, so that a webhook can have port 8080.
          livenessProbe:
            httpGet: null
            exec: {command: [/bin/portolan, health]}
            periodSeconds: 30
            timeoutSeconds: 10
          env:
            # The token or key of the publisher that the Corefile names "public".
            - {name: PORTOLAN_PUBLIC_SECRET, value: "file:/etc/provider/token"}
          # Mount the whole directory, because a file mounted with subPath is never
          # updated.
          volumeMounts:
            - {name: provider, mountPath: /etc/provider, readOnly: true}
      volumes:
        - name: provider
          secret: {secretName: portolan-provider, defaultMode: 0440}
