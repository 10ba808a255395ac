# Alerts, and figures that the page shows. rules.test.yml tests them: promtool test rules rules.test.yml
groups:
  - name: workloads
    rules:
      # Compares with the wanted number, so that the additional pod of a rolling update does not matter.
      - alert: PodDown
        expr: |
          label_replace(
            kube_deployment_spec_replicas - kube_deployment_status_replicas_available,
            "workload", "$1", "deployment", "(.+)") > 0
          or label_replace(
            kube_statefulset_replicas - kube_statefulset_status_replicas_ready,
            "workload", "$1", "statefulset", "(.+)") > 0
          or label_replace(
            kube_daemonset_status_desired_number_scheduled - kube_daemonset_status_number_available,
            "workload", "$1", "daemonset", "(.+)") > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.workload }} in {{ $labels.namespace }}: {{ $value }} {{ if eq $value 1.0 }}pod is{{ else }}pods are{{ end }} down'

      # A pod that fails again and again is started every five minutes or so, in the end.
      - alert: PodRestarts
        expr: |
          sum by (namespace, pod, container) (increase(kube_pod_container_status_restarts_total[15m])) > 1.5
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.pod }} in {{ $labels.namespace }} restarts again and again: {{ printf "%.0f" $value }} times in 15 minutes'

      - alert: TargetDown
        expr: up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.pod $labels.job }}{{ with $labels.node }} on {{ . }}{{ end }} does not report its metrics'

  - name: nodes
    rules:
      # The control plane itself waits about 50 seconds for a silent node.
      - alert: NodeNotReady
        expr: kube_node_status_condition{condition="Ready", status="true"} == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: 'Node {{ $labels.node }} is not ready'

      - alert: DiskFull
        expr: |
          1 - node_filesystem_avail_bytes / node_filesystem_size_bytes > 0.9
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The disk {{ $labels.mountpoint }} of {{ $labels.node }} is {{ humanizePercentage $value }} full'

  # None of these alerts needs the Kubernetes API, or kube-state-metrics, which repeats old values without it.
  - name: control-plane
    rules:
      # If neither exporter nor API server answers, the host is gone with its member. One alone is a TargetDown.
      - alert: EtcdMemberDown
        expr: |
          max by (node) (control_plane_up{component="etcd"}) == 0
          or max by (node) (up{job=~"control-plane|apiserver"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'The etcd member on {{ $labels.node }} is down'

      - alert: EtcdNoQuorum
        expr: |
          (max(etcd_server_has_leader) or max(control_plane_up{component="etcd"})) == 0
          or max(up{job=~"control-plane|apiserver"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'etcd has no quorum: nothing in the cluster can change'

      - alert: EtcdLeaderChanges
        expr: max(increase(etcd_server_leader_changes_seen_total[15m])) > 3.5
        labels: { severity: warning }
        annotations:
          summary: 'etcd has elected {{ printf "%.0f" $value }} leaders in 15 minutes'

      # At its quota, etcd refuses all writes.
      - alert: EtcdDatabaseFull
        expr: max by (node) (etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The etcd database on {{ $labels.node }} is at {{ humanizePercentage $value }} of its quota'

      - alert: ControlPlaneComponentDown
        expr: max by (node, component) (control_plane_up{component!="etcd"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.component }} on {{ $labels.node }} is down or not ready'

      - record: node:apiserver_requests:rate
        expr: sum by (node) (rate(apiserver_request_total[5m]))

      - alert: ApiServerErrors
        expr: sum by (node) (rate(apiserver_request_total{code=~"5.."}[5m])) / node:apiserver_requests:rate > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The API server on {{ $labels.node }} fails {{ humanizePercentage $value }} of its requests'

  # Requests and errors of each system, as the Ingress controller counts them. Its names are NAMESPACE-SERVICE-PORT@kubernetes.
  - name: systems
    interval: 30s
    rules:
      - record: service:requests:rate
        expr: |
          label_replace(
            sum by (service, code) (rate(traefik_service_requests_total[2m])),
            "service", "$1", "service", "(.+)-.+@kubernetes")
          * on (service) group_left (namespace)
          max by (service, namespace) (label_join(kube_ingress_path, "service", "-", "namespace", "service_name"))
      - record: namespace:requests:rate
        expr: sum by (namespace) (service:requests:rate)
      - record: namespace:errors:ratio
        expr: |
          (sum by (namespace) (service:requests:rate{code=~"5.."}) or 0 * namespace:requests:rate)
          / clamp_min(namespace:requests:rate, 0.001)
      - record: namespace:queue:length
        expr: sum by (namespace) (rabbitmq_queue_messages)
