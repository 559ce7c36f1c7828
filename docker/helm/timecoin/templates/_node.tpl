{{/* The spec of a volume claim. Takes `root` and `size`. */}}
{{- define "timecoin.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ .size | quote }}}}
{{- with .root.Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The labels of a role. Takes `root` and `role`, which is validator or follower. */}}
{{- define "timecoin.labels" -}}
app.kubernetes.io/name: timecoin
app.kubernetes.io/instance: {{ quote .root.Release.Name }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{/* A StatefulSet with its Service. Takes `root`, `role`, `name` and `replicas`. */}}
{{- define "timecoin.nodes" -}}
{{- $values := .root.Values }}
{{- $isValidator := eq .role "validator" }}
{{- $isPublic := and $values.publicRpc (not $isValidator) }}
{{- $labels := printf "%s\ntimecoin/node: %q" (include "timecoin.labels" .) .name -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ quote .name }}
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  # Readiness needs a quorum, so validators must find each other before they are ready.
  publishNotReadyAddresses: {{ $isValidator }}
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: peers, port: 24100}
    - {name: peers-quic, port: 24100, protocol: UDP}
    - {name: rpc, port: 24101}
    - {name: metrics, port: 24102}
    - {name: web, port: 24103}
    {{- if $isPublic }}
    - {name: public, port: 24104}
    {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .name }}
  labels: {{- $labels | nindent 4 }}
spec:
  serviceName: {{ quote .name }}
  replicas: {{ .replicas }}
  podManagementPolicy: Parallel
  # An automatic update would restart all validators at once.
  updateStrategy: {type: {{ ternary "OnDelete" "RollingUpdate" $isValidator }}}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "timecoin.claim" (dict "root" .root "size" $values.storage.data) | nindent 8 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
        # Scrape jobs for these annotations copy a pod's labels, and the alerts look for this one.
        job: timed
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "24102"
        checksum/genesis: {{ sha256sum $values.genesis | quote }}
    spec:
      {{- with $values.podSpec }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "timecoin.labels" . | nindent 14 }}
      containers:
        - name: timed
          image: {{ required "set image to the TimeCoin image in your registry" $values.image | quote }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HOME, value: /data}
            - {name: TIMED_NODE__GENESIS, value: /network/genesis.toml}
            {{- if $isValidator }}
            # Only replica 0 finds keys under its name, so a second replica does not start.
            - {name: TIMED_NODE__KEY_FILE, value: /keys/$(POD_NAME)/node.key}
            {{- if $values.voting }}
            - {name: TIMED_VALIDATOR__KEY_FILE, value: /keys/$(POD_NAME)/validator.key}
            {{- /* Kubernetes would expand `$(NAME)`, and reads `$$` as `$`. */}}
            {{- range $field, $text := get ($values.operators | default dict) .name | default dict }}
            - {name: TIMED_VALIDATOR__{{ upper $field }}, value: {{ replace "$" "$$" $text | toJson }}}
            {{- end }}
            {{- end }}
            - {name: TIMED_VALIDATOR__HISTORY_FILE, value: /history/validator.key.history}
            {{- end }}
            {{- $hosts := list }}
            {{- range $host := list .name (printf "$(POD_NAME).%s" .name) }}
            {{- $inNamespace := printf "%s.%s" $host $.root.Release.Namespace }}
            {{- $hosts = concat $hosts (list $host $inNamespace (printf "%s.svc" $inNamespace) (printf "%s.svc.cluster.local" $inNamespace)) }}
            {{- end }}
            {{- $settings := deepCopy $values.settings }}
            {{- if $isPublic }}
            {{- $_ := set $settings "TIMED_RPC__PUBLIC_LISTEN" "0.0.0.0:24104" }}
            {{- end }}
            {{- if and $values.archive (not $isValidator) }}
            {{- $_ := set $settings "TIMED_NODE__ARCHIVE" true }}
            {{- end }}
            {{- range $name := list "TIMED_RPC__ALLOWED_HOSTS" "TIMED_WEB__ALLOWED_HOSTS" }}
            {{- $own := regexFindAll `[^\[\]"', \n]+` (get $settings $name | default "" | toString) -1 }}
            {{- $_ := set $settings $name (concat $hosts $own | join ",") }}
            {{- end }}
            {{- range $name, $value := $settings }}
            {{- if regexMatch "^TIMED_VALIDATOR__(NAME|CONTACT)$" $name }}
            {{- fail (printf "settings.%s: each validator has its own; set it under operators" $name) }}
            {{- end }}
            {{- if regexMatch "^(POD_NAME|TIMED_VALIDATOR__.*|TIMED_NODE__(KEY_FILE|GENESIS|DATA_DIR))$" $name }}
            {{- fail (printf "settings.%s: the chart places each node's keys and files; remove this setting" $name) }}
            {{- end }}
            {{- /* Helm reads numbers as floats, and would print 300000000 as 3e+08. */}}
            - {name: {{ quote $name }}, value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}}
            {{- end }}
          ports:
            - {name: peers, containerPort: 24100}
            - {name: peers-quic, containerPort: 24100, protocol: UDP}
            - {name: rpc, containerPort: 24101}
            - {name: metrics, containerPort: 24102}
            - {name: web, containerPort: 24103}
            {{- if $isPublic }}
            - {name: public, containerPort: 24104}
            {{- end }}
          # A start may rebuild the ledger before it answers, so it gets an hour.
          startupProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 2, failureThreshold: 1800}
          livenessProbe: {httpGet: {path: /livez, port: metrics}, timeoutSeconds: 5, failureThreshold: 12}
          readinessProbe: {httpGet: {path: /readyz, port: {{ if $isPublic }}public{{ else }}metrics{{ end }}}, periodSeconds: 2, timeoutSeconds: 5}
          resources: {{- toYaml $values.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: network, mountPath: /network, readOnly: true}
            {{- if $isValidator }}
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: history, mountPath: /history}
            - {name: cache, mountPath: /var/cache/timecoin}
            {{- end }}
      volumes:
        - {name: network, configMap: {name: {{ .root.Release.Name }}-genesis}}
        {{- if $isValidator }}
        - {name: history, persistentVolumeClaim: {claimName: history-{{ .name }}}}
        # A validator notes its last signature here, which exposes a restored vote history.
        # No restore of a claim reaches the note. It outlasts a restart of the container, but not the pod.
        - {name: cache, emptyDir: {sizeLimit: 1Mi}}
        - name: keys
          secret:
            secretName: {{ quote .name }}
            defaultMode: 256 # 0400
            items:
              - {key: node.key, path: {{ .name }}-0/node.key}
              - {key: validator.key, path: {{ .name }}-0/validator.key}
        {{- end }}
{{- end }}
