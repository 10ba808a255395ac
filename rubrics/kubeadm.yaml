# yaml-language-server: $schema=schema.json
# The task sheet is kubeadm.md.
name: kubeadm
title: A cluster with kubeadm
namespace: kube-system
checks:
  - id: control-plane
    title: The four static pods of the control plane are ready
    points: 2
    get: pods
    selector: tier=control-plane
    expect: { status.conditions: { some: { type: Ready, status: 'True' } } }
    distinct: { metadata.labels.component: 4 }
    hint: Run kubeadm init on the control plane. If it fails, see crictl ps -a and journalctl -u kubelet.
  - id: pod-subnet
    title: The pods have the network 10.244.0.0/16
    points: 1
    get: configmap/kubeadm-config
    expect: { data.ClusterConfiguration: { contains: 'podSubnet: 10.244.0.0/16' } }
    hint: kubeadm init needs --pod-network-cidr. To start again, run kubeadm reset on every node.
  - id: kubeconfig
    title: root can use kubectl
    points: 1
    on: control-plane
    run: kubectl --kubeconfig /root/.kube/config --request-timeout 20s get nodes
    hint: Copy admin.conf to /root/.kube/config, and again after each kubeadm init.
  - id: worker
    title: A worker is Ready and takes pods
    points: 2
    get: nodes
    selector: '!node-role.kubernetes.io/control-plane'
    expect:
      status.conditions: { some: { type: Ready, status: 'True' } }
      spec.unschedulable: { not: true }
    hint: kubeadm token create --print-join-command prints the command for the worker. It is Ready once Flannel runs.
  - id: flannel
    title: Flannel runs on both nodes
    points: 2
    get: daemonset/flannel
    namespace: kube-flannel
    expect: { status.numberReady: { atLeast: 2 } }
    hint: Apply /opt/flannel.yaml, and see kubectl logs -n kube-flannel daemonset/flannel.
  - id: dns
    title: CoreDNS is ready
    points: 1
    get: deployment/coredns
    expect: { status.readyReplicas: { atLeast: 1 } }
    hint: Its pods start when the pod network works. See kubectl describe pods -n kube-system -l k8s-app=kube-dns.
  - id: tokens
    title: No bootstrap token is left
    points: 1
    get: secrets
    where: { type: bootstrap.kubernetes.io/token }
    count: 0
    hint: Anyone with a token can join a node. See kubeadm token list.
