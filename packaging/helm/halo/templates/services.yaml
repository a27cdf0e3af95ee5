{{- range $port, $service := dict "s3" .Values.service "console" .Values.console.service }}
---
apiVersion: v1
kind: Service
{{ include "halo.metadata" (dict "context" $ "suffix" (ternary "" "-console" (eq $port "s3")) "annotations" $service.annotations) }}
spec:
  type: {{ $service.type }}
  selector: {{- include "halo.selector" $ | nindent 4 }}
  ports:
    - {name: {{ $port }}, port: {{ $service.port }}, targetPort: {{ $port }},{{ with $service.nodePort }} nodePort: {{ . }},{{ end }} appProtocol: http{{ if $.Values.tls.existingSecret }}s{{ end }}}
{{- end }}
---
apiVersion: v1
kind: Service
{{ include "halo.metadata" (dict "context" . "suffix" "-nodes" "labels" (include "halo.selector" . | fromYaml)) }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "halo.selector" . | nindent 4 }}
  ports:
    - {name: metrics, port: 7081, targetPort: metrics}
    {{- if include "halo.isCluster" . }}
    - {name: calls, port: 7000, appProtocol: tcp}
    - {name: blobs, port: 7001, appProtocol: tcp}
    {{- end }}
