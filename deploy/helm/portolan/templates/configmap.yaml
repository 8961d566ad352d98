{{- range $component := include "portolan.components" . | splitList " " | compact }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "portolan.fullname" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "portolan.labels" $ | nindent 4 }}
data:
  Corefile: |
    {{- include (print "portolan.corefile." $component) $ | trim | nindent 4 }}
{{- end }}
