{{- define "portolan.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* The prefix of all object names. It leaves room for "-publisher" in 63 characters. */}}
{{- define "portolan.fullname" -}}
{{- $name := include "portolan.name" . }}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $full | trunc 53 | trimSuffix "-" }}
{{- end }}

{{- define "portolan.selectorLabels" -}}
app.kubernetes.io/name: {{ include "portolan.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "portolan.labels" -}}
{{ include "portolan.selectorLabels" . }}
app.kubernetes.io/part-of: portolan
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "portolan.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- .Values.serviceAccount.name | default (include "portolan.fullname" .) }}
{{- else }}
{{- required "set serviceAccount.name, because serviceAccount.create is false" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{/* The components that run, separated by spaces. Each is also a key of the values. */}}
{{- define "portolan.components" -}}
{{- $components := list }}
{{- if .Values.gateway.enabled }}
{{- $components = append $components "gateway" }}
{{- end }}
{{- if or .Values.publisher.providers .Values.publisher.corefile }}
{{- $components = append $components "publisher" }}
{{- end }}
{{- join " " $components | required "nothing would run: set gateway.enabled to true, or add an entry to publisher.providers" }}
{{- end }}

{{/* The chart's volume for the state directory, given a component's values: "claim", "emptyDir" or nothing. */}}
{{- define "portolan.stateVolume" -}}
{{- $isMounted := false }}
{{- range (.pod).volumeMounts }}
{{- if eq (clean .mountPath) "/var/lib/portolan" }}{{ $isMounted = true }}{{ end }}
{{- end }}
{{- if (.persistence).enabled }}
{{- if $isMounted }}
{{- fail "gateway.persistence and gateway.pod.volumeMounts both mount /var/lib/portolan: remove one of them" }}
{{- end }}
{{- if gt (int .replicaCount) 1 }}
{{- fail "pods cannot share a state directory: set gateway.replicaCount to 1, or gateway.persistence.enabled to false" }}
{{- end -}}
claim
{{- else if and (not $isMounted) (regexMatch `(?m)^\s*(blocklist|custom-records|dynupdate|querylog)\b` (.corefile | default "")) }}
{{- /* An emptyDir makes `kubectl drain` ask for a flag, so only pods that store something get one. */ -}}
emptyDir
{{- end }}
{{- end }}
