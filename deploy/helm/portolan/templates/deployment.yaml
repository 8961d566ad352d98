{{- range $component := include "portolan.components" . | splitList " " | compact }}
{{- $name := printf "%s-%s" (include "portolan.fullname" $) $component }}
{{- $isGateway := eq $component "gateway" }}
{{- $values := get $.Values $component }}
{{- $pod := $values.pod }}
{{- $own := dict "app.kubernetes.io/component" $component }}
{{- $selector := merge (include "portolan.selectorLabels" $ | fromYaml) $own }}
{{- $labels := merge (include "portolan.labels" $ | fromYaml) $own }}
{{- $state := include "portolan.stateVolume" $values }}
{{- $scheduling := pick $pod "nodeSelector" "tolerations" "affinity" "priorityClassName" | deepCopy }}
{{- if eq $state "claim" }}
{{- /* Recreate does not delay the successor of a deleted pod, and ReadWriteOnce admits both on one node. */}}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
{{- $terms := append (get (($pod.affinity).podAntiAffinity | default dict) $required | default list) $term }}
{{- $scheduling = mergeOverwrite $scheduling (dict "affinity" (dict "podAntiAffinity" (dict $required $terms))) }}
{{- end }}
{{- $checksum := include (print "portolan.corefile." $component) $ | sha256sum }}
{{- $repository := required "set image.repository to the name of your Portolan image, without a tag" $.Values.image.repository }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  {{- if $isGateway }}
  replicas: {{ $values.replicaCount }}
  {{- if eq $state "claim" }}
  # The old pod must release the volume and its databases before the new one can open them.
  strategy:
    type: Recreate
  {{- else }}
  # Start a new pod before stopping an old one, so that DNS stays available.
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  {{- end }}
  {{- else }}
  # Publishers do not elect a leader. Published records remain during a restart.
  replicas: 1
  strategy:
    type: Recreate
  {{- end }}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (dict) $labels ($pod.labels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/corefile" $checksum) ($pod.annotations | default dict) | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "portolan.serviceAccountName" $ | quote }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 20
      securityContext:
        {{- toYaml $.Values.podSecurityContext | nindent 8 }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $scheduling }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- if $isGateway }}
      # The cluster's DNS may forward to this server, so it cannot be the upstream.
      dnsPolicy: Default
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # Ignore tainted nodes and the pods that a rollout is replacing.
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              {{- toYaml $selector | nindent 14 }}
      {{- end }}
      containers:
        - name: portolan
          image: {{ printf "%s:%s" $repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          {{- with $pod.env }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- if $isGateway }}
            - {name: dns, containerPort: 1053, protocol: UDP}
            - {name: dns-tcp, containerPort: 1053, protocol: TCP}
            {{- end }}
            - {name: metrics, containerPort: 9153, protocol: TCP}
          securityContext:
            {{- toYaml $.Values.securityContext | nindent 12 }}
          livenessProbe:
            {{- if $isGateway }}
            httpGet: {path: /health, port: 8080}
            periodSeconds: 10
            {{- else }}
            # This works with any health port, so that a webhook can have port 8080.
            exec: {command: [/bin/portolan, health]}
            periodSeconds: 30
            timeoutSeconds: 10
            {{- end }}
          readinessProbe:
            httpGet: {path: /ready, port: 8181}
            {{- if and $isGateway (ne $state "claim") }}
            # A stopping pod must fail this within its lameduck time. Until it does, kube-proxy
            # keeps sending it the queries of each UDP port that has reached it before.
            periodSeconds: 1
            failureThreshold: 2
            timeoutSeconds: 5
            {{- else }}
            periodSeconds: 5
            {{- end }}
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: corefile, mountPath: /etc/coredns, readOnly: true}
            {{- if $state }}
            - {name: state-directory, mountPath: /var/lib/portolan}
            {{- end }}
            {{- range $key, $provider := $values.providers }}
            {{- if $provider.existingSecret }}
            - {name: provider-{{ $key }}, mountPath: /etc/providers/{{ $key }}, readOnly: true}
            {{- end }}
            {{- end }}
            {{- with $pod.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $pod.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - name: corefile
          configMap: {name: {{ $name }}}
        {{- if eq $state "claim" }}
        - name: state-directory
          persistentVolumeClaim: {claimName: {{ $values.persistence.existingClaim | default $name | quote }}}
        {{- else if $state }}
        - name: state-directory
          emptyDir: {}
        {{- end }}
        {{- range $key, $provider := $values.providers }}
        {{- with $provider.existingSecret }}
        - name: provider-{{ $key }}
          secret:
            secretName: {{ quote .name }}
            defaultMode: 0440
            items: [{key: {{ quote .key }}, path: secret}]
        {{- end }}
        {{- end }}
        {{- with $pod.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
