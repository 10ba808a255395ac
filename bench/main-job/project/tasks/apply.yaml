---
- name: Compare the cluster with {{ manifest }}
  ansible.builtin.command:
    cmd: kubectl diff --server-side --filename -
    stdin: "{{ lookup('ansible.builtin.file', 'manifests/' + manifest) }}"
  when: init is not changed
  register: comparison
  changed_when: false
  failed_when: false

- name: Apply {{ manifest }}
  ansible.builtin.command:
    cmd: kubectl apply --server-side --filename -
    stdin: "{{ lookup('ansible.builtin.file', 'manifests/' + manifest) }}"
  when: init is changed or comparison.rc != 0
  changed_when: true
