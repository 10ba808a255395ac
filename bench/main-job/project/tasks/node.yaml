---
- name: Write the package sources and the settings of the kernel and containerd
  ansible.builtin.copy:
    src: node/
    dest: /
    mode: preserve
  register: settings
  notify: Load the kernel settings, and restart containerd

- name: Install containerd, Kubernetes and nfs-common
  ansible.builtin.apt:
    name: "{{ held_packages + ['nfs-common'] }}"
    update_cache: "{{ settings is changed }}"
  notify: Hold the packages

- name: Run the handlers
  ansible.builtin.meta: flush_handlers

- name: Run containerd
  ansible.builtin.systemd_service:
    name: containerd
    enabled: true
    state: started

- name: Enable the kubelet
  ansible.builtin.systemd_service:
    name: kubelet
    enabled: true

# It changes exactly the nodes that have not joined yet.
- name: Pull the images of every node
  ansible.builtin.shell:
    cmd: |
      for image in {{ node_images | join(' ') }}; do
        ctr --namespace k8s.io images pull --hosts-dir /etc/containerd/certs.d $image >/dev/null || exit
      done
    creates: /etc/kubernetes/kubelet.conf
  register: pull

- name: Start the control plane
  when: inventory_hostname == 'cp'
  block:
    - name: Write the configuration of kubeadm
      ansible.builtin.copy:
        src: control-plane/
        dest: /
        mode: preserve

    - name: Run kubeadm init
      ansible.builtin.command:
        cmd: kubeadm init --config /etc/kubernetes/kubeadm.yaml
        creates: /etc/kubernetes/admin.conf
      register: init
