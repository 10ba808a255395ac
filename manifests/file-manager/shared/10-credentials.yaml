# Certificate and tokens of broker and servers, each as a file. Both Secrets have the same contents, but can be read and
# changed separately.
<% for (const name of ['broker', 'server']) { -%>
apiVersion: v1
kind: Secret
metadata:
  name: file-manager-<%= name %>
  labels:
    app: <%= name %>
  # The programs read the files for each connection.
  annotations:
    andamio.dev/restart: "false"
type: Opaque
data:
  tls.crt: <%= it.fileManager.credentials.certificate %>
  tls.key: <%= it.fileManager.credentials.key %>
  ca.crt: <%= it.fileManager.credentials.ca %>
  client-token: <%= it.fileManager.credentials.clientToken %>
  server-token: <%= it.fileManager.credentials.serverToken %>
---
<% } -%>
