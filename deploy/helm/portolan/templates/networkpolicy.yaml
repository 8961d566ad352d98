{{- if .Values.networkPolicy.enabled }}
{{- range $component := include "portolan.components" . | splitList " " | compact }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "portolan.fullname" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "portolan.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "portolan.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  policyTypes: [Ingress{{ if $.Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    {{- if eq $component "gateway" }}
    - ports:
        - {port: 1053, protocol: UDP}
        - {port: 1053, protocol: TCP}
    {{- end }}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ quote $.Values.networkPolicy.metricsNamespace }}
      ports:
        - {port: 9153, protocol: TCP}
  {{- with $.Values.networkPolicy.egress }}
  egress:
    {{- toYaml . | nindent 4 }}
    {{- with and (eq $component "publisher") $.Values.networkPolicy.publisherEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
