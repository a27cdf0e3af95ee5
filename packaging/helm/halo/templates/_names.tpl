{{- define "halo.name" -}}
{{ .Values.nameOverride | default .Chart.Name | lower }}
{{- end }}

{{- define "halo.fullname" -}}
{{- $name := include "halo.name" . }}
{{- $usual := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- /* A StatefulSet's name has at most 52 characters. */}}
{{- .Values.fullnameOverride | default $usual | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "halo.selector" -}}
app.kubernetes.io/name: {{ include "halo.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{- define "halo.labels" -}}
app.kubernetes.io/name: {{ include "halo.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- /* Takes the context, the name's suffix, and optionally labels and annotations. */}}
{{- define "halo.metadata" -}}
metadata:
  name: {{ printf "%s%s" (include "halo.fullname" .context) (.suffix | default "") | quote }}
  namespace: {{ .context.Release.Namespace | quote }}
  labels: {{- mustMerge (include "halo.labels" .context | fromYaml) (.labels | default dict) | toYaml | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{- define "halo.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- /* OpenShift assigns the ids itself. */}}
{{- define "halo.podSecurityContext" -}}
{{- $ids := ternary (list "runAsUser" "runAsGroup" "fsGroup") list (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{- $context := deepCopy .Values.podSecurityContext }}
{{- range $ids }}{{ $_ := unset $context . }}{{ end }}
{{- toYaml $context }}
{{- end }}

{{- define "halo.isCluster" -}}
{{ if gt (int .Values.replicas) 1 }}true{{ end }}
{{- end }}

{{- define "halo.host" -}}
{{ include "halo.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "halo.serviceUrl" -}}
http{{ if .Values.tls.existingSecret }}s{{ end }}://{{ include "halo.host" . }}:{{ .Values.service.port }}
{{- end }}

{{- /* Takes the values of an Ingress. */}}
{{- define "halo.ingressUrl" -}}
{{ if .enabled }}http{{ if .tlsSecret }}s{{ end }}://{{ .host }}{{ end }}
{{- end }}
