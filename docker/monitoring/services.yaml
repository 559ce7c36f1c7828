# The services of the profile `monitoring`, which cluster.yaml and compose.yaml share.

# The mounted files are yours, and after a clone with umask 027 the images' own users cannot read them. So these
# programs run as root, with no capability but that to pass file permissions. `z` lets SELinux permit the mounts.
x-monitoring: &monitoring
  profiles: [monitoring]
  restart: unless-stopped
  user: "0:0"
  cap_drop: [ALL]
  cap_add: [DAC_OVERRIDE]
  security_opt: ["no-new-privileges:true"]

services:
  prometheus:
    image: prom/prometheus:v3.5.0
    <<: *monitoring
    mem_limit: 1g
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=30d
      # Series from before a restart of Prometheus end soon, as those of a deleted network must.
      - --query.lookback-delta=30s
      - --web.external-url=http://${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_PROMETHEUS_PORT:-9090}
    ports: ["${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_PROMETHEUS_PORT:-9090}:9090"]
    # Keeps lookups of unused node names inside this network.
    dns_search: ["."]
    dns_opt: ["ndots:1"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ./alerts.yml:/etc/prometheus/alerts.yml:ro,z
      - prometheus:/prometheus

  alertmanager:
    image: prom/alertmanager:v0.28.1
    <<: *monitoring
    mem_limit: 256m
    command:
      - --config.file=/etc/alertmanager/alertmanager.yml
      - --storage.path=/alertmanager
      - --web.external-url=http://${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_ALERTMANAGER_PORT:-9093}
    ports: ["${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_ALERTMANAGER_PORT:-9093}:9093"]
    volumes:
      - ./alertmanager.yml:/etc/alertmanager/alertmanager.yml:ro,z

  # Anonymous and read-only: there is no login and no administrator.
  grafana:
    image: grafana/grafana:12.1.0
    <<: *monitoring
    mem_limit: 512m
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      # Each new container would download the latest version of several plugins, which no panel needs.
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/network.json
    ports: ["${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro,z
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro,z
