{{- if and .Values.gateway.enabled (gt (int .Values.gateway.replicaCount) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "portolan.fullname" . }}-gateway
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "portolan.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "portolan.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: gateway
{{- end }}
