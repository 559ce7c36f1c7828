# Receivers of alerts. Without one, alerts only appear at http://127.0.0.1:9093. Add a receiver and
# restart Alertmanager. For Slack, Telegram, PagerDuty and others, see
# https://prometheus.io/docs/alerting/latest/configuration/
route:
  receiver: operators
  group_by: [alertname, network, genesis_hash]
  group_wait: 10s
  group_interval: 30s
  repeat_interval: 12h

receivers:
  - name: operators
    # webhook_configs:
    #   - url: https://example.org/alerts
    # email_configs:
    #   - { to: me@example.org, from: alerts@example.org, smarthost: "mail.example.org:587", auth_username: me, auth_password: … }

# Causes mute their effects.
inhibit_rules:
  - source_matchers: [alertname =~ "NoQuorum|NoBlocks"]
    target_matchers: [alertname =~ "SlowFinality|ThinMargin"]
    equal: [genesis_hash]
  - source_matchers: [alertname =~ "NodeDown|Restarting|DiskFault", damaged = ""]
    target_matchers: [alertname =~ "MissedBlocks|NodeBehind|SlowDisk|Overloaded"]
    equal: [instance]
