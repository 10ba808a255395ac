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
          summary: '{{ or $labels.pod $labels.node $labels.job }} does not report its figures'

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
