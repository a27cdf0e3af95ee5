{{- range $port, $ingress := dict "s3" .Values.ingress "console" .Values.console.ingress }}
{{- if $ingress.enabled }}
{{- $suffix := ternary "" "-console" (eq $port "s3") }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "halo.metadata" (dict "context" $ "suffix" $suffix "annotations" $ingress.annotations) }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - {hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }}}
  {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ print (include "halo.fullname" $) $suffix | quote }}
                port: {name: {{ $port }}}
{{- end }}
{{- end }}
