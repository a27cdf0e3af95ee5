{{- $name := include "halo.fullname" . -}}
apiVersion: v1
kind: Pod
{{ include "halo.metadata" (dict "context" . "suffix" "-test" "annotations" (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation")) }}
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 120
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- include "halo.podSecurityContext" . | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- range $key, $value := pick .Values "nodeSelector" "tolerations" }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  containers:
    - name: test
      {{- include "halo.container" . | nindent 6 }}
      {{- include "halo.smallResources" . | nindent 6 }}
      command:
        - bash
        - -ec
        - |
          expect() {
            exec 3<>"/dev/tcp/$1.{{ $name }}-nodes/7081"
            printf 'GET %s HTTP/1.1\r\nHost: halo\r\nConnection: close\r\n\r\n' "$2" >&3
            grep -q "$3" <&3 || { echo "$1: $4"; exit 1; }
          }
          for pod in {{ range until (int .Values.replicas) }}{{ $name }}-{{ . }} {{ end }}; do
            expect $pod /readyz '^HTTP/1.1 200' "the node is not ready; run halo admin status in a pod"
            expect $pod /metrics '^halo_declarations_failed 0' "the buckets and users are not applied; see the pod's log"
          done
          exec 3<>/dev/tcp/{{ $name }}/{{ .Values.service.port }} 4<>/dev/tcp/{{ $name }}-console/{{ .Values.console.service.port }}
          echo "every node is ready, the declarations are applied, and both Services accept connections"
