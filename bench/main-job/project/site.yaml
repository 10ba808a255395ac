---
# The default lab with Ansible. ../project.ts adds files/, images/, manifests/, the inventory and its variables.
# The strategy is `free`, so the storage host and the workers get ready while kubeadm starts the control plane.
- name: Prepare the hosts, and start the control plane
  hosts: all
  become: true
  tasks:
    - name: Include the tasks of this host
      ansible.builtin.include_tasks: "tasks/{{ 'storage' if 'storage' in group_names else 'node' }}.yaml"

  handlers:
    - name: Load the kernel settings, and restart containerd
      ansible.builtin.command: systemctl restart systemd-modules-load systemd-sysctl containerd # noqa: command-instead-of-module
      changed_when: true

    - name: Hold the packages
      ansible.builtin.command: apt-mark hold {{ held_packages | join(' ') }}
      changed_when: true

    - name: Reload the exports
      ansible.builtin.command: exportfs -ra
      changed_when: true

    - name: Restart the registry
      ansible.builtin.systemd_service:
        name: docker-registry
        state: restarted

- name: Connect the pods, and join the workers
  hosts: cluster
  become: true
  environment:
    KUBECONFIG: /etc/kubernetes/admin.conf
  tasks:
    - name: Apply Flannel
      ansible.builtin.import_tasks: tasks/apply.yaml
      vars:
        manifest: flannel.yaml
      when: inventory_hostname == 'cp'

    - name: Join the cluster
      when: inventory_hostname != 'cp' and pull is changed
      block:
        - name: Create a token
          ansible.builtin.command: kubeadm token create --ttl 15m --print-join-command
          delegate_to: cp
          register: join
          changed_when: true

        - name: Run kubeadm join
          ansible.builtin.command: "{{ join.stdout }}"
          changed_when: true

- name: Start the applications
  hosts: cp
  become: true
  environment:
    KUBECONFIG: /etc/kubernetes/admin.conf
  tasks:
    # Otherwise the first ready worker would get all servers.
    - name: Wait for the nodes
      ansible.builtin.command: kubectl wait nodes --all --for=condition=Ready --timeout=5m
      changed_when: false

    - name: Apply the manifests
      ansible.builtin.import_tasks: tasks/apply.yaml
      vars:
        manifest: applications.yaml

    - name: Wait for the Deployments
      ansible.builtin.shell: |
        for namespace in kube-system probe default; do
          kubectl rollout status deployment --namespace $namespace --timeout=5m || exit
        done
      changed_when: false

- name: Wait until every node serves the client
  hosts: cluster
  tasks:
    - name: List the files
      ansible.builtin.command:
        argv: [node, "{{ client }}", --lab, "{{ lab }}", "{{ hostvars[inventory_hostname].ansible_host }}", lls]
      delegate_to: localhost
      retries: 60
      delay: 1
      changed_when: false
