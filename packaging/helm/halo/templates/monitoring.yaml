{{- /* The rules take each job for one cluster, and expect its name to begin with "halo". */}}
{{- $job := printf "halo/%s/%s" .Release.Namespace (include "halo.fullname" .) }}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "halo.metadata" (dict "context" $ "labels" .labels) }}
spec:
  selector:
    matchLabels: {{- include "halo.selector" $ | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ quote .interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- if .Values.metrics.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "halo.metadata" (dict "context" . "labels" .Values.metrics.rules.labels) }}
spec: {{- .Files.Get "files/halo.rules.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
