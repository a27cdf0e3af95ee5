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
{{- if and (eq $replicas 1) (or $cluster.maintenance $cluster.zoneLabel (ne (int $cluster.disks) 1)) }}
  {{- fail "the values under cluster need 3 or more replicas" }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" (include "halo.fullname" .)) }}
  {{- fail "a Service's name must begin with a letter, and have no dot: set fullnameOverride" }}
{{- end }}
{{- $secretKey := "^[!-~]{8,256}$" }}
{{- with .Values.admin }}
  {{- if and .secretKey (not (regexMatch $secretKey .secretKey)) }}{{ fail "admin.secretKey must be 8 to 256 ASCII characters without spaces" }}{{ end }}
  {{- if and .password (not (regexMatch "^\\PC{8,256}$" .password)) }}{{ fail "admin.password must be one line of 8 to 256 characters" }}{{ end }}
  {{- if and .existingSecret (or .accessKey .secretKey .password) }}{{ fail "set either admin.existingSecret or the other values of admin" }}{{ end }}
  {{- if ne (empty .accessKey) (empty .secretKey) }}{{ fail "set both admin.accessKey and admin.secretKey, or neither" }}{{ end }}
{{- end }}
{{- $names := dict }}
{{- range $kind, $entries := pick .Values "buckets" "policies" "users" }}
  {{- range $entries }}
    {{- if hasKey $names (print $kind .name) }}{{ fail (printf "%s lists %s twice" $kind .name) }}{{ end }}
    {{- $_ := set $names (print $kind .name) true }}
  {{- end }}
{{- end }}
{{- range $user := .Values.users }}
  {{- if eq (empty .secretKey) (empty .existingSecret) }}{{ fail (printf "user %s needs either secretKey or existingSecret" .name) }}{{ end }}
  {{- if and .secretKey (not (regexMatch $secretKey .secretKey)) }}
    {{- fail (printf "the secretKey of user %s must be 8 to 256 ASCII characters without spaces" .name) }}
  {{- end }}
  {{- if not (regexMatch "^[-_.A-Za-z0-9]{3,}$" (.accessKey | default .name)) }}
    {{- fail (printf "the name of user %s cannot serve as an access key: set its accessKey" .name) }}
  {{- end }}
  {{- range .policies }}
    {{- if not (hasKey $names (print "policies" .)) }}{{ fail (printf "user %s has the policy %s, which is not declared" $user.name .) }}{{ end }}
  {{- end }}
{{- end }}
{{- range $key, $ingress := dict "ingress" .Values.ingress "console.ingress" .Values.console.ingress }}
  {{- if and $ingress.enabled (not $ingress.host) }}{{ fail (printf "%s needs a host" $key) }}{{ end }}
{{- end }}

{{- /* Without a connection to Kubernetes nothing is found here, and the first pod refuses these changes. */}}
{{- $name := include "halo.fullname" . }}
{{- $otherClaim := printf (ternary "metadata-%s-0" "data-%s-0" (eq $replicas 1)) $name }}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace $otherClaim }}
  {{- fail (printf "the claim %s exists, and a single node and a cluster cannot become each other: restore replicas, or install under another name" $otherClaim) }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "halo.fullname" .) }}
  {{- $before := dig "halo/spec" "{}" (.spec.template.metadata.annotations | default dict) | fromJson }}
  {{- if eq (empty $before) (gt $replicas 1) }}
    {{- fail "a single node and a cluster cannot become each other: install a second release, and copy the objects" }}
  {{- end }}
  {{- if lt $replicas (sub (int .spec.replicas) 1) }}
    {{- fail "lower the replicas by one at a time, each after a drain" }}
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
