---
- name: Install the NFS server and the registry
  ansible.builtin.apt:
    name: [nfs-kernel-server, docker-registry]

- name: Create the shared folders
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: "10001"
    group: "10001"
    mode: "0770"
  loop: [/mnt/nfs-share, /mnt/nfs-share/FileManagerDir]

- name: Export the folder to the nodes
  ansible.builtin.copy:
    src: nfs/
    dest: /
    mode: preserve
  notify: Reload the exports

- name: Write the settings and the certificate of the registry
  ansible.builtin.copy:
    src: registry/
    dest: /
    group: docker-registry
    mode: preserve
  notify: Restart the registry

- name: Run the handlers
  ansible.builtin.meta: flush_handlers

- name: Run the NFS server and the registry
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    enabled: true
    state: started
  loop: [nfs-server, docker-registry]

- name: Push the missing images
  ansible.builtin.command:
    cmd: sh push.sh {{ registry }} {{ images | join(' ') }}
    chdir: "{{ playbook_dir }}"
  delegate_to: localhost
  become: false
  register: push
  changed_when: push.stdout != ''
