apiVersion: apps/v1
kind: Deployment
metadata:
  name: portolan-gateway
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: portolan-gateway
  strategy:
    # Start the new pod before stopping the old one, so that DNS stays available.
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: portolan-gateway
        app.kubernetes.io/part-of: portolan
    spec:
      serviceAccountName: portolan-gateway
      automountServiceAccountToken: true
      # The cluster's DNS may forward to this server, so it cannot be the upstream.
      dnsPolicy: Default
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: portolan
          image: portolan.invalid/portolan:latest
          ports:
            - {name: dns, containerPort: 1053, protocol: UDP}
            - {name: dns-tcp, containerPort: 1053, protocol: TCP}
            - {name: metrics, containerPort: 9153, protocol: TCP}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          livenessProbe:
            httpGet: {path: /health, port: 8080}
            periodSeconds: 10
          # The pod becomes ready after it has listed the Kubernetes objects, so that
          # existing names do not get errors during a rollout.
          readinessProbe:
            httpGet: {path: /ready, port: 8181}
            # A stopping pod must fail this within its lameduck time. Until it does, kube-proxy
            # keeps sending it the queries of each UDP port that has reached it before.
            periodSeconds: 1
            failureThreshold: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 32Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: corefile, mountPath: /etc/coredns, readOnly: true}
      volumes:
        - name: corefile
          configMap: {name: portolan-gateway}
