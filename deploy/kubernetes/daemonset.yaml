apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: portolan
  labels:
    app.kubernetes.io/name: portolan
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: portolan
  updateStrategy:
    # Start the new pod before stopping the old one, so that DNS stays available.
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: portolan
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9153"
    spec:
      automountServiceAccountToken: false
      # Use the node's resolvers, so that Portolan can start without the cluster's DNS.
      dnsPolicy: Default
      terminationGracePeriodSeconds: 20
      tolerations:
        - operator: Exists
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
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
            - {name: hosts, mountPath: /etc/hosts.d, readOnly: true}
            - {name: state, mountPath: /var/lib/portolan}
      volumes:
        - name: corefile
          configMap: {name: portolan-corefile}
        - name: hosts
          configMap: {name: portolan-hosts}
        # Holds downloaded block lists, rules and the query log for the life of the pod.
        - name: state
          emptyDir: {}
