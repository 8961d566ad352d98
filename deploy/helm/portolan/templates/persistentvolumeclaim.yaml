{{- $persistence := .Values.gateway.persistence | default dict }}
{{- if and .Values.gateway.enabled $persistence.enabled (not $persistence.existingClaim) }}
{{- /* The defaults are repeated here because `helm upgrade --reuse-values` ignores new ones in values.yaml. */}}
{{- $keep := dig "retain" true $persistence | ternary (dict "helm.sh/resource-policy" "keep") dict }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "portolan.fullname" . }}-gateway
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "portolan.labels" . | nindent 4 }}
  {{- with merge $keep ($persistence.annotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  accessModes: {{ $persistence.accessModes | default (list "ReadWriteOnce") | toJson }}
  {{- with $persistence.storageClass }}
  storageClassName: {{ eq . "-" | ternary "" . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ $persistence.size | default "1Gi" | quote }}
{{- end }}
