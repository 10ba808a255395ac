#!/bin/sh
# A credential plugin for kubectl. It reads admin.conf at each call, so ~/.kube/config has no key and never expires.
set -eu

field() {
  sed -n "s/^ *$1: //p" /etc/kubernetes/admin.conf | head -n 1 | base64 -d | sed 's/$/\\n/' | tr -d '\n'
}

# Only root can read the original, and a restore may replace it.
install -C -D -m 0644 /etc/kubernetes/pki/ca.crt /usr/local/share/kubernetes-ca.crt
printf '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
  "status": {"clientCertificateData": "%s", "clientKeyData": "%s"}}\n' \
  "$(field client-certificate-data)" "$(field client-key-data)"
