{{- /* A StatefulSet for each validator, since all replicas of one would mount the same Secret. */}}
{{- range .Values.validators }}
---
{{ include "timecoin.nodes" (dict "root" $ "role" "validator" "name" . "replicas" 1) }}
---
# Not a claim template: every pod that mounts the key must also mount its one vote history.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: history-{{ . }}
  labels: {{- include "timecoin.labels" (dict "root" $ "role" "validator") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "timecoin.claim" (dict "root" $ "size" $.Values.storage.history) | nindent 2 }}
{{- end }}
{{- if .Values.validators }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-validators
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "timecoin.labels" (dict "root" . "role" "validator") | nindent 6 }}
{{- end }}
