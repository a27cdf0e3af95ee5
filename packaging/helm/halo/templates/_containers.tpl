{{- define "halo.container" -}}
image: {{ include "halo.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "halo.smallResources" -}}
resources: {{- toYaml .Values.helperResources | nindent 2 }}
{{- end }}

{{- /* A container's first process loses a SIGTERM that comes before its handler, and would then run for the whole grace period. */}}
{{- define "halo.awaitHandler" -}}
until grep -q '^SigCgt:.*[4-7c-f]...$' /proc/1/status; do sleep 0.2; done
{{- end }}

{{- define "halo.adminVariables" -}}
{{- $admin := .Values.admin }}
{{- range $key, $name := dict "accessKey" "ACCESS_KEY" "secretKey" "SECRET_KEY" "password" "ADMIN_PASSWORD" }}
{{- if or $admin.existingSecret (get $admin $key) }}
- name: HALO_UP_{{ $name }}_FILE
  value: /etc/halo-admin/{{ $key }}
{{- end }}
{{- end }}
{{- end }}

{{- define "halo.podVariables" -}}
- name: HALO_DATA
  value: /etc/halo
{{- range $name, $field := dict "POD_NAME" "metadata.name" "POD_NAMESPACE" "metadata.namespace" "NODE_NAME" "spec.nodeName" }}
- name: {{ $name }}
  valueFrom:
    fieldRef: {fieldPath: {{ $field }}}
{{- end }}
{{- end }}

{{- define "halo.accountMount" -}}
- {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}

{{- define "halo.dataMounts" -}}
{{- if include "halo.isCluster" . }}
- {name: node, mountPath: /etc/halo}
- {name: metadata, mountPath: /var/lib/halo}
{{- range until (int .Values.cluster.disks) }}
- {name: disk{{ add1 . }}, mountPath: /srv/halo/disk{{ add1 . }}, subPath: objects}
{{- end }}
{{- else }}
- {name: data, mountPath: /data}
{{- end }}
{{- end }}

{{- define "halo.tlsMount" -}}
{{- if .Values.tls.existingSecret -}}
- {name: tls, mountPath: /etc/halo-tls, readOnly: true}
{{- end }}
{{- end }}

{{- define "halo.prepare" -}}
name: prepare
{{ include "halo.container" . }}
{{ include "halo.smallResources" . }}
command: [halo, kubernetes, prepare]
env:
  {{- include "halo.podVariables" . | nindent 2 }}
  {{- include "halo.adminVariables" . | trim | nindent 2 }}
volumeMounts:
  - {name: node, mountPath: /etc/halo}
  - {name: metadata, mountPath: /claims/metadata}
  {{- range until (int .Values.cluster.disks) }}
  - {name: disk{{ add1 . }}, mountPath: /claims/disk{{ add1 . }}}
  {{- end }}
  {{- include "halo.tlsMount" . | nindent 2 }}
  {{- include "halo.accountMount" . | nindent 2 }}
  - {name: spec, mountPath: /etc/halo-pod, readOnly: true}
  - {name: admin, mountPath: /etc/halo-admin, readOnly: true}
{{- end }}

{{- define "halo.sidecar" -}}
name: sidecar
{{ include "halo.container" . }}
{{ include "halo.smallResources" . }}
command: [halo, kubernetes, sidecar]
lifecycle:
  preStop:
    exec: {command: [sh, -c, {{ include "halo.awaitHandler" . | quote }}]}
env: {{- include "halo.podVariables" . | nindent 2 }}
volumeMounts:
  {{- include "halo.accountMount" . | nindent 2 }}
  - {name: node, mountPath: /etc/halo}
  - {name: spec, mountPath: /etc/halo-pod, readOnly: true}
{{- if not .Values.cluster.maintenance }}
startupProbe:
  exec: {command: [test, -e, /etc/halo/sidecar.started]}
  periodSeconds: 1
  timeoutSeconds: 10
  failureThreshold: 2000000000
{{- end }}
{{- end }}

{{- define "halo.server" -}}
{{- $isCluster := include "halo.isCluster" . }}
name: halo
{{ include "halo.container" . }}
resources: {{- toYaml .Values.resources | nindent 2 }}
ports:
  - {name: s3, containerPort: 9000}
  - {name: console, containerPort: 9777}
  - {name: metrics, containerPort: 7081}
env:
  {{- if $isCluster }}
  - name: HALO_DATA
    value: /etc/halo
  {{- else }}
  {{- include "halo.adminVariables" . | trim | nindent 2 }}
  {{- include "halo.variables" (dict "prefix" "HALO_" "table" (include "halo.settings" . | fromJson)) | trim | nindent 2 }}
  {{- end }}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
volumeMounts:
  {{- include "halo.dataMounts" . | trim | nindent 2 }}
  {{- include "halo.tlsMount" . | nindent 2 }}
  - {name: declared, mountPath: /etc/halo-declared, readOnly: true}
  - {name: tmp, mountPath: /tmp}
  {{- if not $isCluster }}
  - {name: admin, mountPath: /etc/halo-admin, readOnly: true}
  {{- end }}
  {{- if .Values.serviceAccountTokens.enabled }}{{ include "halo.accountMount" . | nindent 2 }}{{ end }}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- if and $isCluster .Values.cluster.maintenance }}
command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
{{- else }}
{{- if $isCluster }}
command: [halo, server, --config, /etc/halo/node.toml]
lifecycle:
  # The sidecar holds this lock until the other nodes can do without this one.
  preStop:
    exec: {command: [sh, -c, {{ print (include "halo.awaitHandler" .) "; flock /etc/halo/sidecar.lock true" | quote }}]}
{{- else }}
args: [--nodes=1, --console-allow-http, {{ print "--listen=" .Values.listen | quote }}, {{ print "--region=" .Values.region | quote }}, {{ print "--public-host=" (include "halo.host" .) | quote }}]
{{- end }}
# A start may take any time.
startupProbe:
  {{- if $isCluster }}
  httpGet: {path: /healthz, port: metrics}
  {{- else }}
  exec: {command: [halo, up, --check]}
  {{- end }}
  periodSeconds: 1
  timeoutSeconds: 10
  failureThreshold: 2000000000
# /healthz needs no majority.
livenessProbe:
  httpGet: {path: /healthz, port: metrics}
  periodSeconds: 20
  timeoutSeconds: 10
  failureThreshold: 6
  terminationGracePeriodSeconds: 30
readinessProbe:
  httpGet: {path: /readyz, port: metrics}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 5
{{- end }}
{{- end }}
