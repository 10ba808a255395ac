# Alerts are shown on the monitoring page. To send them somewhere, add that to the receiver: prometheus.io/docs/alerting
route:
  receiver: page
  # One message for all alerts of one kind in one namespace.
  group_by: [alertname, namespace]
  group_wait: 5s
receivers:
  - name: page
inhibit_rules:
  # Pods of a lost node are silent because of the node.
  - source_matchers: [alertname = NodeNotReady]
    target_matchers: [alertname = TargetDown]
    equal: [node]
