{{- if .Values.gateway.enabled }}
{{- $service := .Values.gateway.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "portolan.fullname" . }}-gateway
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "portolan.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "portolan.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: gateway
  ports:
    - {name: dns, port: {{ $service.port }}, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: {{ $service.port }}, targetPort: dns-tcp, protocol: TCP}
{{- end }}
