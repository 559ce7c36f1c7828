{{- $name := printf "%s-follower" .Release.Name -}}
{{ include "timecoin.nodes" (dict "root" . "role" "follower" "name" $name "replicas" .Values.followers) }}
