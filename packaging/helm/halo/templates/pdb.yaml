{{- if include "halo.isCluster" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "halo.metadata" (dict "context" .) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "halo.selector" . | nindent 6 }}
{{- end }}
