apiVersion: v1
kind: ConfigMap
{{ include "halo.metadata" (dict "context" .) }}
data:
  declarations.json: {{ include "halo.declarations" . | toJson }}
  # The kubelet rewrites both files when this changes, so each upgrade applies the declarations again.
  revision: {{ quote .Release.Revision }}
