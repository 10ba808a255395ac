/** An app as it is written for minikube or a cloud, which needs the systems `volumes` and `ingress`. */
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { dockerfile } from './by-hand.ts'

const host = 'shop.lab.test'

/** Its claims. At its start, the pod writes the file `NAME.written` into each. */
const claims = {
  data: 'accessModes: [ReadWriteOnce], storageClassName: standard',
  shared: 'accessModes: [ReadWriteMany]',
  kept: 'accessModes: [ReadWriteMany], storageClassName: kept',
}
const names = Object.keys(claims)

export const filesOfShop = {
  Dockerfile: dockerfile,
  'server.js': `for (const name of ${JSON.stringify(names)}) require('node:fs').writeFileSync(\`/\${name}/\${name}.written\`, '')
require('node:http').createServer((_, response) => response.end('shop')).listen(8080)
process.on('SIGTERM', () => process.exit())
`,
  'storage.yml': [
    `apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: kept }
provisioner: andamio.dev/nfs
reclaimPolicy: Retain
`,
    ...Object.entries(claims).map(
      ([name, spec]) => `apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: ${name} }
spec: { ${spec}, resources: { requests: { storage: 10Mi } } }
`,
    ),
  ].join('---\n'),
  'app.yml': `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: shop }
spec:
  ingressClassName: nginx
  rules:
    - host: ${host}
      http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: shop, port: { number: 8080 } } } }] }
---
apiVersion: v1
kind: Service
metadata: { name: shop }
spec: { selector: { app: shop }, ports: [{ port: 8080 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  selector: { matchLabels: { app: shop } }
  template:
    metadata: { labels: { app: shop } }
    spec:
      containers:
        - name: web
          image: web:latest
          volumeMounts: [${names.map(name => `{ name: ${name}, mountPath: /${name} }`).join(', ')}]
      volumes: [${names.map(name => `{ name: ${name}, persistentVolumeClaim: { claimName: ${name} } }`).join(', ')}]
`,
}

/** The page behind its Ingress, at a local port that leads to the ingress controller; empty if there is no answer. */
export const askShop = (port: number, ca: string): Promise<string> =>
  new Promise<string>((answer, fail) => {
    const request = { host: '127.0.0.1', port, ca, servername: host, headers: { host }, agent: false }
    get({ ...request, signal: AbortSignal.timeout(5000) }, response => answer(text(response))).on('error', fail)
  }).catch(() => '')
