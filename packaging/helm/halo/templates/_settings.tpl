{{- /* What the nodes are given, each as JSON. */}}

{{- define "halo.declarations" -}}
{{- $buckets := list }}
{{- range .Values.buckets }}
  {{- $rules := list }}
  {{- range .lifecycle }}
    {{- $rule := dict }}
    {{- range $key, $value := . }}{{ $_ := set $rule (snakecase $key) $value }}{{ end }}
    {{- $rules = append $rules $rule }}
  {{- end }}
  {{- $buckets = append $buckets (set (omit . "lifecycle") "lifecycle" $rules) }}
{{- end }}
{{- $users := list }}
{{- range .Values.users }}
  {{- $user := set (pick . "name" "buckets" "policies") "access_key" (.accessKey | default .name) }}
  {{- $users = append $users (set $user "secret_key_file" (include "halo.secretFile" (list $ .))) }}
{{- end }}
{{- dict "version" 1 "buckets" $buckets "policies" .Values.policies "users" $users | toPrettyJson }}
{{- end }}

{{- /* The key of a user's secret. A user's name may have characters that a key must not. */}}
{{- define "halo.userKey" -}}
user-{{ regexReplaceAll "[^-._a-zA-Z0-9]" .name "_" }}-{{ sha256sum .name | trunc 6 }}
{{- end }}

{{- /* Takes the context and a user. The path names the Secret and its key, for the error when one is missing. */}}
{{- define "halo.secretFile" -}}
{{- $user := last . }}
{{- if $user.existingSecret -}}
secret/{{ $user.existingSecret }}/{{ $user.existingSecretKey | default "secretKey" }}
{{- else -}}
secret/{{ include "halo.fullname" (first .) }}/{{ include "halo.userKey" $user }}
{{- end }}
{{- end }}

{{- define "halo.settings" -}}
{{- $s3 := include "halo.ingressUrl" .Values.ingress | default (include "halo.serviceUrl" .) }}
{{- $console := dict "allow_http" true "s3_url" $s3 }}
{{- with include "halo.ingressUrl" .Values.console.ingress }}{{ $_ := set $console "public_url" . }}{{ end }}
{{- $settings := dict "console" $console "admin" (dict "declarations_file" "/etc/halo-declared/declarations.json") }}
{{- if .Values.serviceAccountTokens.enabled }}
  {{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" }}
  {{- $issuer := dict "url" .Values.serviceAccountTokens.issuer "jwks_url" "https://kubernetes.default.svc/openid/v1/jwks" "ca_file" (print $account "/ca.crt") "token_file" (print $account "/token") }}
  {{- $_ := set $settings "proxy" (dict "oidc_issuers" (append (dig "proxy" "oidc_issuers" list .Values.settings) $issuer)) }}
{{- end }}
{{- if include "halo.isCluster" . }}
  {{- /* A node gets its id from the cluster's Secret, so a join token would add nothing. */}}
  {{- $_ := set $settings "cluster" (dict "open" true) }}
  {{- $_ := set $settings "audit" (dict "file" "/var/lib/halo/audit/audit.log") }}
  {{- $_ := set $settings "memory_follows_machine" true }}
{{- else }}
  {{- $_ := set $settings "metrics" (dict "listen" (list (printf (ternary "[%s]:7081" "%s:7081" (contains ":" .Values.listen)) .Values.listen))) }}
  {{- if .Values.tls.existingSecret }}
    {{- $_ := mustMerge $settings (dict "proxy" (dict "tls" (dict "certificate_file" "/etc/halo-tls/tls.crt" "key_file" "/etc/halo-tls/tls.key"))) }}
  {{- end }}
{{- end }}
{{- $issuers := dig "proxy" "oidc_issuers" list $settings }}
{{- $_ := mustMergeOverwrite $settings (deepCopy .Values.settings) }}
{{- if $issuers }}{{ $_ := set $settings.proxy "oidc_issuers" $issuers }}{{ end }}
{{- toJson $settings }}
{{- end }}

{{- define "halo.spec" -}}
{{- $name := include "halo.fullname" . }}
{{- $cluster := .Values.cluster }}
{{- $hosts := dict "name" $name "region" .Values.region "public_name" (include "halo.host" .) "https" "off" "listen" .Values.listen "copies" $cluster.copies "metadata_copies" $cluster.metadataCopies "key_shards" $cluster.shards "expected_disks" $cluster.expectedDisks "settings" (include "halo.settings" . | fromJson) }}
{{- if .Values.tls.existingSecret }}
  {{- $_ := mustMergeOverwrite $hosts (dict "https" "own" "certificate_file" "/etc/halo-tls/tls.crt" "key_file" "/etc/halo-tls/tls.key") }}
{{- end }}
{{- $spec := dict "version" 1 "stateful_set" $name "secret" (print $name "-cluster") "domain" (printf "%s-nodes.%s.svc.%s" $name .Release.Namespace $cluster.domain) "disks" $cluster.disks "root_keys" $cluster.rootKeys "hosts" $hosts }}
{{- with $cluster.zoneLabel }}{{ $_ := set $spec "zone_label" . }}{{ end }}
{{- toJson $spec }}
{{- end }}

{{- /* Settings as variables, for `halo up`. Takes a prefix and a table. */}}
{{- define "halo.variables" -}}
{{- range $key, $value := .table }}
{{- $name := print $.prefix (upper $key) }}
{{- if kindIs "map" $value }}
{{- include "halo.variables" (dict "prefix" (print $name "__") "table" $value) }}
{{- else }}
- name: {{ $name | quote }}
  value: {{ include "halo.toml" (list $value) | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A value in TOML's inline form. Takes a list with the value. */}}
{{- define "halo.toml" -}}
{{- $value := first . }}
{{- $items := list }}
{{- if kindIs "map" $value }}
  {{- range $key, $item := $value }}{{ $items = append $items (printf "%s = %s" (toJson $key) (include "halo.toml" (list $item))) }}{{ end }}
  {{- printf "{%s}" (join ", " $items) }}
{{- else if kindIs "slice" $value }}
  {{- range $value }}{{ $items = append $items (include "halo.toml" (list .)) }}{{ end }}
  {{- printf "[%s]" (join ", " $items) }}
{{- else }}
  {{- toJson $value }}
{{- end }}
{{- end }}
