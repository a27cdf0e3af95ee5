{{- $secrets := dict }}
{{- range $key, $value := omit .Values.admin "existingSecret" }}
  {{- with $value }}{{ $_ := set $secrets $key (b64enc .) }}{{ end }}
{{- end }}
{{- range .Values.users }}
  {{- if .secretKey }}{{ $_ := set $secrets (include "halo.userKey" .) (b64enc .secretKey) }}{{ end }}
{{- end }}
{{- with $secrets }}
apiVersion: v1
kind: Secret
{{ include "halo.metadata" (dict "context" $ "annotations" (dict "helm.sh/resource-policy" "keep")) }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
