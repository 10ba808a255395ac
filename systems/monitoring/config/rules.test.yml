# promtool test rules rules.test.yml
rule_files: [rules.yml]
evaluation_interval: 15s

tests:
  - name: A pod that is down fires after 30 seconds, and is resolved when it is back
    interval: 15s
    input_series:
      - { series: 'kube_deployment_spec_replicas{namespace="shop", deployment="api"}', values: "2x20" }
      - { series: 'kube_deployment_status_replicas_available{namespace="shop", deployment="api"}', values: "2 2 1x8 2x10" }
      # An additional pod of a rolling update is not missing.
      - { series: 'kube_deployment_spec_replicas{namespace="shop", deployment="web"}', values: "2x20" }
      - { series: 'kube_deployment_status_replicas_available{namespace="shop", deployment="web"}', values: "3x20" }
      - { series: 'kube_statefulset_replicas{namespace="shop", statefulset="db"}', values: "3x20" }
      - { series: 'kube_statefulset_status_replicas_ready{namespace="shop", statefulset="db"}', values: "3x20" }
    alert_rule_test:
      - { eval_time: 45s, alertname: PodDown }
      - eval_time: 75s
        alertname: PodDown
        exp_alerts:
          - exp_labels: { severity: critical, namespace: shop, deployment: api, workload: api }
            exp_annotations: { summary: "api in shop: 1 pod is down" }
      - { eval_time: 4m, alertname: PodDown }

  - name: One restart is not an alert, a pod that fails every six minutes is
    interval: 15s
    input_series:
      - { series: 'kube_pod_container_status_restarts_total{namespace="shop", pod="once", container="c"}', values: "0x40 1x80" }
      - { series: 'kube_pod_container_status_restarts_total{namespace="shop", pod="often", container="c"}', values: "0x23 1x23 2x23 3x23 4x23" }
    alert_rule_test:
      - eval_time: 25m
        alertname: PodRestarts
        exp_alerts:
          - exp_labels: { severity: warning, namespace: shop, pod: often, container: c }
            exp_annotations: { summary: "often in shop restarts again and again: 3 times in 15 minutes" }

  - name: A node that is not ready, and a disk that is nearly full
    interval: 15s
    input_series:
      - { series: 'kube_node_status_condition{node="one", condition="Ready", status="true"}', values: "1 0x20" }
      - { series: 'kube_node_status_condition{node="two", condition="Ready", status="true"}', values: "1x20" }
      - { series: 'node_filesystem_size_bytes{node="one", mountpoint="/"}', values: "100x20" }
      - { series: 'node_filesystem_avail_bytes{node="one", mountpoint="/"}', values: "5x20" }
      - { series: 'node_filesystem_size_bytes{node="two", mountpoint="/"}', values: "100x20" }
      - { series: 'node_filesystem_avail_bytes{node="two", mountpoint="/"}', values: "11x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: NodeNotReady
        exp_alerts:
          - exp_labels: { severity: critical, node: one, condition: Ready, status: "true" }
            exp_annotations: { summary: Node one is not ready }
      - eval_time: 2m
        alertname: DiskFull
        exp_alerts:
          - exp_labels: { severity: warning, node: one, mountpoint: / }
            exp_annotations: { summary: The disk / of one is 95% full }

  - name: Requests and errors belong to the namespace of their Ingress, dashes in names included
    interval: 30s
    input_series:
      - { series: 'traefik_service_requests_total{service="ml-serving-gateway-80@kubernetes", code="200"}', values: "0+270x20" }
      - { series: 'traefik_service_requests_total{service="ml-serving-gateway-80@kubernetes", code="503"}', values: "0+30x20" }
      - { series: 'traefik_service_requests_total{service="shop-web-80@kubernetes", code="200"}', values: "0+60x20" }
      - { series: 'kube_ingress_path{namespace="ml-serving", ingress="gateway", path="/", service_name="gateway", service_port="80"}', values: "1x20" }
      - { series: 'kube_ingress_path{namespace="ml-serving", ingress="gateway", path="/predict", service_name="gateway", service_port="80"}', values: "1x20" }
      - { series: 'kube_ingress_path{namespace="shop", ingress="web", path="/", service_name="web", service_port="80"}', values: "1x20" }
    promql_expr_test:
      - expr: namespace:requests:rate
        eval_time: 5m
        exp_samples:
          - { labels: 'namespace:requests:rate{namespace="ml-serving"}', value: 10 }
          - { labels: 'namespace:requests:rate{namespace="shop"}', value: 2 }
      - expr: namespace:errors:ratio
        eval_time: 5m
        exp_samples:
          - { labels: 'namespace:errors:ratio{namespace="ml-serving"}', value: 0.1 }
          - { labels: 'namespace:errors:ratio{namespace="shop"}', value: 0 }

  - name: One of three etcd members stops, then a second one, then both come back
    interval: 15s
    input_series:
      - { series: 'control_plane_up{node="cp1", component="etcd"}', values: "1x40" }
      - { series: 'control_plane_up{node="cp2", component="etcd"}', values: "1x3 0x19 1x16" }
      - { series: 'control_plane_up{node="cp3", component="etcd"}', values: "1x11 0x11 1x16" }
      - { series: 'etcd_server_has_leader{node="cp1"}', values: "1x11 0x11 1x16" }
      - { series: 'etcd_server_has_leader{node="cp2"}', values: "1x3 stale _x19 1x16" }
      - { series: 'etcd_server_has_leader{node="cp3"}', values: "1x11 stale _x11 1x16" }
    alert_rule_test:
      - { eval_time: 75s, alertname: EtcdMemberDown }
      - eval_time: 90s
        alertname: EtcdMemberDown
        exp_alerts:
          - exp_labels: { severity: critical, node: cp2 }
            exp_annotations: { summary: The etcd member on cp2 is down }
      - { eval_time: 165s, alertname: EtcdNoQuorum }
      - eval_time: 4m
        alertname: EtcdNoQuorum
        exp_alerts: &noQuorum
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "etcd has no quorum: nothing in the cluster can change" }
      - { eval_time: 4m, alertname: ControlPlaneComponentDown }
      - { eval_time: 7m, alertname: EtcdMemberDown }
      - { eval_time: 7m, alertname: EtcdNoQuorum }

  - name: The only etcd member stops, and the API server with it
    interval: 15s
    input_series:
      - { series: 'control_plane_up{node="cp", component="etcd"}', values: "1 0x20" }
      - { series: 'control_plane_up{node="cp", component="kube-apiserver"}', values: "1 0x20" }
      - { series: 'control_plane_up{node="cp", component="kube-scheduler"}', values: "1 0 0 1x18" }
      - { series: 'etcd_server_has_leader{node="cp"}', values: "1 stale" }
    alert_rule_test:
      - { eval_time: 2m, alertname: EtcdNoQuorum, exp_alerts: *noQuorum }
      - { eval_time: 30s, alertname: ControlPlaneComponentDown }
      - eval_time: 2m
        alertname: ControlPlaneComponentDown
        exp_alerts:
          - exp_labels: { severity: critical, node: cp, component: kube-apiserver }
            exp_annotations: { summary: kube-apiserver on cp is down or not ready }

  - name: A lost host is a lost etcd member; a lost exporter is not
    interval: 15s
    input_series:
      - { series: 'up{job="control-plane", node="cp1"}', values: "0x20" }
      - { series: 'up{job="apiserver", node="cp1"}', values: "0x8 1x11" }
      - { series: 'up{job="control-plane", node="cp2"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 1m
        alertname: EtcdMemberDown
        exp_alerts:
          - exp_labels: { severity: critical, node: cp1 }
            exp_annotations: { summary: The etcd member on cp1 is down }
      - { eval_time: 1m, alertname: EtcdNoQuorum }
      - { eval_time: 4m, alertname: EtcdMemberDown }
      - eval_time: 4m
        alertname: TargetDown
        exp_alerts:
          - exp_labels: { severity: warning, job: control-plane, node: cp1 }
            exp_annotations: { summary: control-plane on cp1 does not report its metrics }

  - name: The host of the only control plane is lost
    interval: 15s
    input_series:
      - { series: 'up{job="control-plane", node="cp"}', values: "1 0x20" }
      - { series: 'up{job="apiserver", node="cp"}', values: "1 0x20" }
    alert_rule_test:
      - { eval_time: 1m, alertname: EtcdNoQuorum, exp_alerts: *noQuorum }

  - name: Elections, a database near its quota, and errors of the API
    interval: 1m
    input_series:
      - { series: 'etcd_server_leader_changes_seen_total{node="cp1"}', values: "1x4 2x14 3 4 5 6 7x5" }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{node="cp1"}', values: "90x30" }
      - { series: 'etcd_server_quota_backend_bytes{node="cp1"}', values: "100x30" }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{node="cp2"}', values: "79x30" }
      - { series: 'etcd_server_quota_backend_bytes{node="cp2"}', values: "100x30" }
      - { series: 'apiserver_request_total{node="cp1", code="200"}', values: "0+540x30" }
      - { series: 'apiserver_request_total{node="cp1", code="504"}', values: "0+60x30" }
      - { series: 'apiserver_request_total{node="cp2", code="200"}', values: "0+540x30" }
      - { series: 'apiserver_request_total{node="cp2", code="404"}', values: "0+60x30" }
    alert_rule_test:
      - { eval_time: 15m, alertname: EtcdLeaderChanges }
      - eval_time: 26m
        alertname: EtcdLeaderChanges
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: etcd has elected 5 leaders in 15 minutes }
      - eval_time: 15m
        alertname: EtcdDatabaseFull
        exp_alerts:
          - exp_labels: { severity: warning, node: cp1 }
            exp_annotations: { summary: The etcd database on cp1 is at 90% of its quota }
      - eval_time: 15m
        alertname: ApiServerErrors
        exp_alerts:
          - exp_labels: { severity: warning, node: cp1 }
            exp_annotations: { summary: The API server on cp1 fails 10% of its requests }
