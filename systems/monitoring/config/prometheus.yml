# What Prometheus asks for figures, and how often. Few are kept: the lab is small, and so is its disk.
global:
  scrape_interval: 30s
  # Generous, because a busy node is not a broken one.
  scrape_timeout: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

alerting:
  alertmanagers:
    - path_prefix: /alertmanager
      static_configs: [{ targets: ["alertmanager:9093"] }]

scrape_configs:
  # Every pod with the annotation prometheus.io/scrape: "true". The server of the monitoring page lists them.
  - job_name: pods
    http_sd_configs: [{ url: "http://page/targets/pods", refresh_interval: 30s }]
    # A pod with more figures than this is reported as down, before it fills the memory.
    sample_limit: 3000
    metric_relabel_configs:
      # What these programs say about themselves.
      - { source_labels: [__name__], regex: "(go|process|promhttp|net_conntrack|prometheus|alertmanager|erlang)_.*", action: drop }
      # Of a node's figures, the page and the rules use few.
      - source_labels: [__name__]
        regex: node_(scrape|cpu_guest|filesystem_(device|files|free|mount|purgeable|readonly)|memory_[A-LN-Z]).*
        action: drop

  # The state of the cluster's objects. Asked more often, because the alerts depend on it.
  - job_name: kube-state-metrics
    scrape_interval: 15s
    # Its own labels say which pod a figure is about.
    honor_labels: true
    static_configs: [{ targets: ["kube-state-metrics:8080"] }]
    metric_relabel_configs:
      - { regex: "uid|container_id", action: labeldrop }

  # Processor time and memory of each pod, from the kubelets.
  - job_name: kubelet
    http_sd_configs: [{ url: "http://page/targets/kubelets", refresh_interval: 30s }]
    metrics_path: /metrics/resource
    scheme: https
    # A kubelet signs its certificate itself.
    tls_config: { insecure_skip_verify: true }
    authorization: { credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token }
    metric_relabel_configs:
      - { source_labels: [__name__], regex: "pod_.*", action: keep }

  # The components of each control plane, and its etcd member. Prometheus keeps these targets while the API is down.
  - job_name: control-plane
    scrape_interval: 15s
    http_sd_configs: [{ url: "http://page/targets/control-planes", refresh_interval: 30s }]

  # Requests to each API server. It has tens of thousands of series, so it is scraped less often.
  - job_name: apiserver
    scrape_interval: 1m
    http_sd_configs: [{ url: "http://page/targets/api-servers", refresh_interval: 30s }]
    scheme: https
    tls_config: { ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt, server_name: kubernetes }
    authorization: { credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token }
    metric_relabel_configs:
      - { source_labels: [__name__], regex: apiserver_request_total, action: keep }
