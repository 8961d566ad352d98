{{- if .Values.rbac.create }}
{{- /* The resources that Portolan reads for the watched kinds, each as GROUP/RESOURCE. */}}
{{- $api := "gateway.networking.k8s.io/" }}
{{- $needs := dict
  "Ingress" (list "networking.k8s.io/ingresses")
  "Service" (list "/services" "discovery.k8s.io/endpointslices")
  "Gateway" (list (print $api "gateways"))
  "DNSEndpoint" (list "externaldns.k8s.io/dnsendpoints")
  "Node" (list "/nodes")
}}
{{- $all := list }}
{{- range .Values.watchedResources }}
{{- if hasSuffix "Route" . }}
{{- $all = concat $all (list (print $api (lower .) "s") (print $api "gateways") (print $api "listenersets") "/namespaces") }}
{{- else }}
{{- $all = concat $all (get $needs .) }}
{{- end }}
{{- end }}
{{- /* A NodePort Service is published with the addresses of the Nodes. */}}
{{- if and (has "Service" .Values.watchedResources) (contains "publisher" (include "portolan.components" .)) }}
{{- $all = append $all "/nodes" }}
{{- end }}

{{- /* The resources for each namespace. The empty name stands for the whole cluster. */}}
{{- $scopes := dict }}
{{- range $resource := uniq $all }}
{{- $isGlobal := or (not $.Values.watchedNamespaces) (has $resource (list "/nodes" "/namespaces")) }}
{{- range $isGlobal | ternary (list "") $.Values.watchedNamespaces }}
{{- $_ := set $scopes . (append (get $scopes . | default list) $resource) }}
{{- end }}
{{- end }}

{{- /* Releases in different namespaces may have the same name. */}}
{{- $name := printf "%s:%s" .Release.Namespace (include "portolan.fullname" .) }}
{{- range $namespace, $resources := $scopes }}
{{- $kind := empty $namespace | ternary "ClusterRole" "Role" }}
{{- $metadata := dict "name" $name "labels" (include "portolan.labels" $ | fromYaml) }}
{{- if $namespace }}
{{- $_ := set $metadata "namespace" $namespace }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  {{- toYaml $metadata | nindent 2 }}
rules:
  {{- range $resources }}
  - {apiGroups: [{{ splitList "/" . | first | quote }}], resources: [{{ base . }}], verbs: [list, watch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  {{- toYaml $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ quote $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "portolan.serviceAccountName" $ | quote }}
    namespace: {{ quote $.Release.Namespace }}
{{- end }}
{{- end }}
