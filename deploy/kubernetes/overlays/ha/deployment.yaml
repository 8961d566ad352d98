apiVersion: apps/v1
kind: Deployment
metadata:
  name: portolan-gateway
spec:
  replicas: 2
  template:
    spec:
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # When spreading pods, ignore tainted nodes and pods that a rollout is
          # replacing.
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: portolan-gateway
