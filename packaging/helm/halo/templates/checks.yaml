{{- /* What the schema cannot check. This file renders nothing. */}}
{{- $replicas := int .Values.replicas }}
{{- $cluster := .Values.cluster }}
{{- if eq $replicas 2 }}
  {{- fail "two replicas survive no failure, because a majority needs both: set replicas to 1, or to 3 or more" }}
{{- end }}
{{- if and (gt $replicas 1) (lt $replicas (max $cluster.copies $cluster.metadataCopies)) }}
  {{- fail "replicas must be at least cluster.copies and cluster.metadataCopies" }}
{{- end }}
{{- if and (gt $replicas 1) .Values.persistence.existingClaim }}
  {{- fail "persistence.existingClaim is for a single node: a cluster has claims for each pod" }}
{{- end }}
{{- with .Values.admin }}
  {{- if and .existingSecret (or .accessKey .secretKey .password) }}{{ fail "set either admin.existingSecret or the other values of admin" }}{{ end }}
  {{- if ne (empty .accessKey) (empty .secretKey) }}{{ fail "set both admin.accessKey and admin.secretKey, or neither" }}{{ end }}
{{- end }}
{{- $names := list }}
{{- range .Values.users }}
  {{- if eq (empty .secretKey) (empty .existingSecret) }}{{ fail (printf "user %s needs either secretKey or existingSecret" .name) }}{{ end }}
  {{- if has .name $names }}{{ fail (printf "user %s is declared twice" .name) }}{{ end }}
  {{- $names = append $names .name }}
{{- end }}
{{- range $key, $ingress := dict "ingress" .Values.ingress "console.ingress" .Values.console.ingress }}
  {{- if and $ingress.enabled (not $ingress.host) }}{{ fail (printf "%s needs a host" $key) }}{{ end }}
{{- end }}

{{- /* Without a connection to Kubernetes nothing is found here, and the first pod refuses these changes. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "halo.fullname" .) }}
  {{- $before := dig "halo/spec" "{}" (.spec.template.metadata.annotations | default dict) | fromJson }}
  {{- if eq (empty $before) (gt $replicas 1) }}
    {{- fail "a single node and a cluster cannot become each other: install a second release, and copy the objects" }}
  {{- end }}
  {{- if and $before .status.readyReplicas (eq .status.currentRevision .status.updateRevision) }}
    {{- if lt (int $cluster.shards) (int $before.hosts.key_shards) }}
      {{- fail (printf "the cluster has %v shards, and cluster.shards can only rise" $before.hosts.key_shards) }}
    {{- end }}
    {{- if ne (int $cluster.copies) (int $before.hosts.copies) }}
      {{- fail (printf "the cluster keeps %v copies, and cluster.copies cannot change" $before.hosts.copies) }}
    {{- end }}
  {{- end }}
{{- end }}
