# Prometheus for compose.yaml and cluster.yaml.

global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [/etc/prometheus/alerts.yml]

alerting:
  alertmanagers:
    - static_configs: [{targets: ["alertmanager:9093"]}]

scrape_configs:
  - job_name: timed
    # The nodes that must be running, and are targets also while they are stopped; see node.yml.
    file_sd_configs:
      - files: [/etc/prometheus/nodes/*.yml]
    # Other running nodes: followers, a single node that has joined, and those of older cluster files.
    dns_sd_configs:
      - type: A
        port: 24102
        refresh_interval: 10s
        names: [
          my-node, follower, node-1, node-2, node-3, node-4, node-5, node-6, node-7, node-8, node-9,
          node-10, node-11, node-12, node-13, node-14, node-15, node-16, node-17, node-18, node-19,
          node-20, node-21, node-22, node-23, node-24, node-25, node-26, node-27, node-28, node-29,
          node-30, node-31, node-32, node-33, node-34, node-35, node-36, node-37, node-38, node-39,
          node-40, node-41, node-42, node-43, node-44, node-45, node-46, node-47, node-48, node-49,
          node-50, node-51, node-52, node-53, node-54, node-55, node-56, node-57, node-58, node-59,
          node-60, node-61, node-62, node-63, node-64, node-65, node-66, node-67, node-68, node-69,
          node-70, node-71, node-72, node-73, node-74, node-75, node-76, node-77, node-78, node-79,
          node-80, node-81, node-82, node-83, node-84, node-85, node-86, node-87, node-88, node-89,
          node-90, node-91, node-92, node-93, node-94, node-95, node-96, node-97, node-98, node-99,
          node-100
        ]
    relabel_configs:
      # Names instead of addresses, which change. A node that is found both ways is one target.
      - source_labels: [__meta_filepath, __meta_dns_name]
        regex: '.*/(.+)\.yml;|;(my-node|node-.+)'
        target_label: __tmp_name
        replacement: $1$2
      - {source_labels: [__tmp_name], regex: (.+), target_label: instance}
      - {source_labels: [__tmp_name], regex: (.+), target_label: __address__, replacement: "$1:24102"}
      - {action: labeldrop, regex: __tmp_name}
      # All followers have one name.
      - source_labels: [__meta_dns_name, __address__]
        regex: follower;([^:]+):.*
        target_label: instance
        replacement: follower-$1
