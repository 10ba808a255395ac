"""The work of ../project/roles in pyinfra. It is measured on converged hosts only, and has no restarts."""

import json
from pathlib import Path

from pyinfra import host
from pyinfra.facts.files import File
from pyinfra.operations import apt, files, postgres, server, systemd

inputs = json.loads(Path("../project/inputs.json").read_text())


def put(name: str, dest: str) -> None:
    files.put(src=f"../project/files/{name}", dest=dest, user="root", group="root", mode="644")


def directory(path: str, owner: str) -> None:
    files.directory(path=path, user=owner, group=owner, mode="755")


def set_lines(path: str, *lines: str) -> None:
    for line in lines:
        files.line(path=path, line=rf"^#\? *{line.split()[0]} ", replace=line)


apt.packages(packages=["nginx"], no_recommends=True)
directory("/var/www/site", "www-data")
put("index.html", "/var/www/site/index.html")
set_lines("/etc/nginx/nginx.conf", "  worker_connections 1024;")
put("site.conf", "/etc/nginx/sites-available/site")
files.link(path="/etc/nginx/sites-enabled/site", target="/etc/nginx/sites-available/site")
files.link(path="/etc/nginx/sites-enabled/default", present=False)
systemd.service(service="nginx", enabled=True)

apt.packages(packages=["docker.io"], no_recommends=True)
directory("/etc/docker", "root")
put("daemon.json", "/etc/docker/daemon.json")
server.user(user="debian", groups=["docker"], append=True, ensure_home=False)
systemd.service(service="docker", enabled=True)

apt.packages(packages=["postgresql-15"], no_recommends=True)
set_lines("/etc/postgresql/15/main/postgresql.conf", "listen_addresses = '*'", "max_connections = 50")
files.line(path="/etc/postgresql/15/main/pg_hba.conf", line="host app app 10.0.0.0/8 scram-sha-256")
systemd.service(service="postgresql@15-main")
postgres.role(role="app", _sudo_user="postgres")
postgres.database(database="app", owner="app", _sudo_user="postgres")

server.user(user="node-exporter", system=True, ensure_home=False)
directory("/var/lib/node-exporter", "node-exporter")
if not host.get_fact(File, path="/opt/node-exporter/node_exporter"):
    files.download(src=inputs["url"], dest="/opt/node-exporter.tgz", sha256sum=inputs["sha256"])
    server.shell(commands=["tar -xf /opt/node-exporter.tgz -C /opt"])
put("node-exporter.service", "/etc/systemd/system/node-exporter.service")
systemd.service(service="node-exporter", enabled=True)

server.user(user="admin", groups=["sudo"], append=True, ensure_home=False)
server.user_authorized_keys(user="admin", public_keys=[inputs["key"]])
put("banner", "/etc/ssh/banner")
set_lines(
    "/etc/ssh/sshd_config",
    "PasswordAuthentication no",
    "X11Forwarding no",
    "MaxAuthTries 4",
    "Banner /etc/ssh/banner",
)
files.file(path="/etc/ssh/sshd_config", mode="600")
systemd.service(service="ssh", enabled=True)
