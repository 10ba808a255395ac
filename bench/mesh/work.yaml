# The mesh of docs/guides/from-ansible.md, in the fewest tasks.
- hosts: all
  gather_facts: false
  become: true
  tasks:
    - ansible.builtin.apt: { name: wireguard-tools, install_recommends: false }
    - ansible.builtin.shell: { cmd: umask 077; wg genkey >/etc/wireguard/key, creates: /etc/wireguard/key }
    - ansible.builtin.shell: wg pubkey </etc/wireguard/key
      register: public_key
      changed_when: false
    - ansible.builtin.template: { src: wg0.conf.j2, dest: /etc/wireguard/wg0.conf, mode: '0600' }
      notify: restart
    - ansible.builtin.systemd_service: { name: wg-quick@wg0, enabled: true, state: started }
  handlers:
    - name: restart
      ansible.builtin.systemd_service: { name: wg-quick@wg0, state: restarted }
