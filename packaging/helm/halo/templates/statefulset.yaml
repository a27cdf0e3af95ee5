{{- define "halo.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ .name }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .values.storageClass }}
    storageClassName: {{ ternary "" . (eq . "-") | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ quote .values.size }}
{{- end }}
{{- $name := include "halo.fullname" . }}
{{- $isCluster := include "halo.isCluster" . }}
{{- $cluster := .Values.cluster }}
{{- $selector := include "halo.selector" . | fromYaml }}
{{- /* Nodes would apply new declarations without a restart, but `helm --wait` would return before that. */}}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" "halo" "halo/declarations" (include "halo.declarations" . | sha256sum) }}
{{- if $isCluster }}{{ $_ := set $annotations "halo/spec" (include "halo.spec" .) }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "halo.metadata" (dict "context" .) }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No pod is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- mustMerge (dict) $selector .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- mustMerge $annotations .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ quote $name }}
      automountServiceAccountToken: false
      # Their variables would begin with HALO_, like settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ ternary (int $cluster.stopTimeoutSeconds) 60 (not (empty $isCluster)) }}
      securityContext: {{- include "halo.podSecurityContext" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $key, $value := pick .Values "priorityClassName" "nodeSelector" "tolerations" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- $affinity := deepCopy .Values.affinity }}
      {{- if and $isCluster $cluster.onePodPerNode (not $affinity.podAntiAffinity) }}
        {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
        {{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $rule)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if and $isCluster $cluster.zoneLabel }}
      topologySpreadConstraints:
        - topologyKey: {{ quote $cluster.zoneLabel }}
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
      {{- end }}
      {{- if $isCluster }}
      initContainers:
        - {{- include "halo.prepare" . | nindent 10 }}
      {{- end }}
      containers:
        - {{- include "halo.server" . | trim | nindent 10 }}
        {{- if $isCluster }}
        - {{- include "halo.sidecar" . | nindent 10 }}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- /* Secrets are optional, so that the pod's log can name a missing one. */}}
        - name: admin
          secret: {secretName: {{ .Values.admin.existingSecret | default $name | quote }}, optional: true, defaultMode: 288}
        - name: declared
          projected:
            defaultMode: 288
            sources:
              - configMap: {name: {{ quote $name }}}
              {{- $files := list }}
              {{- range .Values.users }}{{ $files = append $files (include "halo.secretFile" (list $ .)) }}{{ end }}
              {{- range uniq $files }}
              - secret: {name: {{ dir . | base | quote }}, optional: true, items: [{key: {{ base . | quote }}, path: {{ quote . }}}]}
              {{- end }}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, optional: true, defaultMode: 288}
        {{- end }}
        {{- if or $isCluster .Values.serviceAccountTokens.enabled }}
        - name: account
          projected:
            defaultMode: 288
            sources:
              {{- /* The kubelet renews it daily, but not while the pod waits to stop. */}}
              - serviceAccountToken: {path: token, expirationSeconds: {{ add (int $cluster.stopTimeoutSeconds) 172800 }}}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- if $isCluster }}
        - {name: node, emptyDir: {medium: Memory, sizeLimit: 32Mi}}
        - name: spec
          downwardAPI:
            items:
              - {path: spec.json, fieldRef: {fieldPath: "metadata.annotations['halo/spec']"}}
        {{- else if .Values.persistence.existingClaim }}
        - {name: data, persistentVolumeClaim: {claimName: {{ quote .Values.persistence.existingClaim }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if $isCluster }}
  volumeClaimTemplates:
    {{- include "halo.claim" (dict "name" "metadata" "values" $cluster.metadata) | nindent 4 }}
    {{- range until (int $cluster.disks) }}
    {{- include "halo.claim" (dict "name" (print "disk" (add1 .)) "values" $.Values.persistence) | nindent 4 }}
    {{- end }}
  {{- else if not .Values.persistence.existingClaim }}
  volumeClaimTemplates: {{- include "halo.claim" (dict "name" "data" "values" .Values.persistence) | nindent 4 }}
  {{- end }}
