apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-genesis
data:
  genesis.toml: {{ required "name the genesis file: --set-file genesis=genesis.toml" .Values.genesis | toJson }}
