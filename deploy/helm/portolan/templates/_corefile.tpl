{{- define "portolan.corefile.gateway" -}}
{{- $gateway := .Values.gateway }}
{{- if $gateway.corefile }}
{{- if $gateway.properties }}
{{- fail "gateway.corefile replaces gateway.properties: remove one of them" }}
{{- end }}
{{- if regexMatch `(?m)^([^#\n]*\{)?\s*publish\s` $gateway.corefile }}
{{- fail "gateway.corefile contains a publish directive, which must not run in several pods: move it to publisher.corefile" }}
{{- end }}
{{- $gateway.corefile }}
{{- else }}
{{- $apex := printf "%s-gateway.%s" (include "portolan.fullname" .) .Release.Namespace }}
{{- /* The block covers all names so that it can resolve the targets of CNAME records. */ -}}
.:1053 {
    k8s_gateway{{ include "portolan.zones" . }} {
        {{- include "portolan.watched" . }}
        {{- include "portolan.properties" (merge (dict) ($gateway.properties | default dict) (dict "apex" $apex)) }}
    }
    {{- with $gateway.upstreams }}
    forward .{{ include "portolan.arguments" . }} {
        policy fastest
        expire 2m
    }
    cache 300 {
        serve_stale 24h verify
    }
    {{- end }}
    errors
    health :8080 {
        lameduck 5s
    }
    ready :8181
    prometheus :9153
}
{{- end }}
{{- end }}

{{- define "portolan.corefile.publisher" -}}
{{- $publisher := .Values.publisher }}
{{- if $publisher.corefile }}
{{- if or $publisher.providers $publisher.properties $publisher.wanAddress }}
{{- fail "publisher.corefile replaces publisher.providers, publisher.properties and publisher.wanAddress: remove either it or them" }}
{{- end }}
{{- $publisher.corefile }}
{{- else -}}
.:1053 {
    bind 127.0.0.1
    {{- with $publisher.wanAddress }}
    wan-address {
        {{- include "portolan.properties" . }}
    }
    {{- end }}
    k8s_gateway{{ include "portolan.zones" . }} {
        publish_only
        {{- include "portolan.watched" . }}
        {{- include "portolan.properties" $publisher.properties }}
    }
    {{- range $name, $provider := $publisher.providers }}
    publish{{ include "portolan.arguments" (prepend ($provider.addresses | default list) $provider.type) }} {
        {{- $own := dict "name" $name }}
        {{- if $provider.existingSecret }}
        {{- $property := eq $provider.type "rfc2136" | ternary "key_file" "token_file" }}
        {{- $_ := set $own $property (printf "/etc/providers/%s/secret" $name) }}
        {{- end }}
        {{- include "portolan.properties" $own }}
        {{- include "portolan.properties" $provider.properties }}
    }
    {{- end }}
    # Webhooks use the ports 8080 and 8888.
    health :7979
    ready :8181
    prometheus :9153
    # Reload when a Secret changes.
    reload
}
{{- end }}
{{- end }}

{{- define "portolan.zones" -}}
{{- include "portolan.arguments" .Values.zones | required "set zones to the DNS zones of your cluster's names, for example with --set 'zones={example.org}'" }}
{{- end }}

{{/* The properties of k8s_gateway from which rbac.yaml also derives its rules. */}}
{{- define "portolan.watched" -}}
{{- include "portolan.properties" (dict "resources" .Values.watchedResources "namespaces" .Values.watchedNamespaces) }}
{{- end }}

{{/* One line for each entry of a map. True writes only the name; false and [] write nothing. */}}
{{- define "portolan.properties" -}}
{{- range $name, $value := . }}
{{- if kindIs "bool" $value }}
{{- if $value }}
        {{ $name }}
{{- end }}
{{- else }}
{{- with kindIs "slice" $value | ternary $value (list $value) }}
        {{ $name }}{{ include "portolan.arguments" . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Each item of a list as exactly one Corefile word, preceded by a space. Text that could end
the quotes or expand an environment variable is an error.
*/}}
{{- define "portolan.arguments" -}}
{{- range . }}
{{- /* toString would write a large number with an exponent. */}}
{{- $word := kindIs "string" . | ternary . (toJson .) }}
{{- if regexMatch `["[:cntrl:]]|\{[$%]|\\$` $word }}
{{- fail (printf "cannot write %q into the Corefile: remove double quotes, line breaks, {$, {%% and a final backslash, or set gateway.corefile or publisher.corefile" $word) }}
{{- end }}
{{- printf (regexMatch `^[\w./:-]+$` $word | ternary " %s" ` "%s"`) $word }}
{{- end }}
{{- end }}
