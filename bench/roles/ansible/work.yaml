# The work of ../project/roles in Ansible. It is measured on converged hosts only.
- hosts: all
  gather_facts: false
  become: true
  vars_files: [../project/inputs.json]
  module_defaults:
    apt: { install_recommends: false }
    copy: { owner: root, group: root, mode: "0644" }
  tasks:
    - apt: { name: nginx }
    - file: { path: /var/www/site, state: directory, owner: www-data, group: www-data, mode: "0755" }
    - copy: { src: ../project/files/index.html, dest: /var/www/site/index.html }
    - notify: nginx
      block:
        - lineinfile: { path: /etc/nginx/nginx.conf, regexp: worker_connections, line: "  worker_connections 1024;" }
        - copy: { src: ../project/files/site.conf, dest: /etc/nginx/sites-available/site }
        - file: { path: /etc/nginx/sites-enabled/site, state: link, src: /etc/nginx/sites-available/site }
        - file: { path: /etc/nginx/sites-enabled/default, state: absent }
    - systemd_service: { name: nginx, enabled: true, state: started }

    - apt: { name: docker.io }
    - file: { path: /etc/docker, state: directory, owner: root, group: root, mode: "0755" }
    - copy: { src: ../project/files/daemon.json, dest: /etc/docker/daemon.json }
      notify: docker
    - user: { name: debian, groups: docker, append: true }
    - systemd_service: { name: docker, enabled: true, state: started }

    - apt: { name: postgresql-15 }
    - lineinfile: { path: /etc/postgresql/15/main/postgresql.conf, regexp: "^#?{{ item.split()[0] }}", line: "{{ item }}" }
      loop: ["listen_addresses = '*'", max_connections = 50]
      notify: postgresql
    - lineinfile: { path: /etc/postgresql/15/main/pg_hba.conf, line: host app app 10.0.0.0/8 scram-sha-256 }
      notify: postgresql
    - systemd_service: { name: postgresql@15-main, state: started }
    - shell: psql -Atc '{{ item.query }}' | grep -qxF app || {{ item.run }} --echo
      loop:
        - { query: select rolname from pg_roles, run: createuser app }
        - { query: select datname from pg_database, run: createdb --owner app app }
      become_user: postgres
      register: created
      changed_when: created.stdout != ""

    - user: { name: node-exporter, system: true, create_home: false }
    - file: { path: /var/lib/node-exporter, state: directory, owner: node-exporter, group: node-exporter, mode: "0755" }
    - unarchive:
        src: "{{ url }}"
        remote_src: true
        dest: /opt
        creates: /opt/node-exporter/node_exporter
    - copy: { src: ../project/files/node-exporter.service, dest: /etc/systemd/system/node-exporter.service }
      notify: node-exporter
    - systemd_service: { name: node-exporter, enabled: true, state: started }

    - user: { name: admin, groups: sudo, append: true }
    - ansible.posix.authorized_key: { user: admin, key: "{{ key }}" }
    - copy: { src: ../project/files/banner, dest: /etc/ssh/banner }
    - lineinfile:
        path: /etc/ssh/sshd_config
        regexp: "^#?{{ item.split()[0] }} "
        line: "{{ item }}"
        mode: "0600"
        validate: sshd -t -f %s
      loop: [PasswordAuthentication no, X11Forwarding no, MaxAuthTries 4, Banner /etc/ssh/banner]
      notify: ssh
    - systemd_service: { name: ssh, enabled: true, state: started }
  handlers:
    - { name: nginx, systemd_service: { name: nginx, state: reloaded } }
    - { name: docker, systemd_service: { name: docker, state: restarted } }
    - { name: postgresql, systemd_service: { name: postgresql@15-main, state: restarted } }
    - { name: node-exporter, systemd_service: { name: node-exporter, state: restarted, daemon_reload: true } }
    - { name: ssh, systemd_service: { name: ssh, state: reloaded } }
