apiVersion: v1
kind: ConfigMap
metadata:
  namespace: kube-flannel
  name: flannel
data:
  # For the container runtime: a bridge on each node, and port mappings for pods that ask for them.
  10-flannel.conflist: |
    {
      "name": "flannel",
      "cniVersion": "0.3.1",
      "plugins": [
        { "type": "flannel", "delegate": { "hairpinMode": true, "isDefaultGateway": true<%= it.network.mtu ? `, "mtu": ${it.network.mtu}` : '' %> } },
        { "type": "portmap", "capabilities": { "portMappings": true } }
      ]
    }
  # For Flannel: VXLAN on UDP 8472; its MTU is 50 below that of the node's interface.
  net-conf.json: |
    { "Network": "<%= it.network.subnet %>", "Backend": { "Type": "<%= it.network.backend %>" } }
