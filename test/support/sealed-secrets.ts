/** A small real operator, Sealed Secrets, from its Go module. */

import { createCipheriv, publicEncrypt, randomBytes } from 'node:crypto'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { writeFiles } from '../../engine/testing/files.ts'
import { goEnvironment } from '../../kube/images/go-program.ts'
import { runTool } from '../../kube/images/tool.ts'
import { objectOf, secret, textOf, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { versions } from '../../kube/versions.ts'
import { project } from './run-playbook.ts'

const module = 'github.com/bitnami-labs/sealed-secrets'
const version = 'v0.27.1'

/** Makes the folder a build context of its image, with its private key in key.yaml. */
export async function buildSealedSecrets(folder: string) {
  const run = (program: string, ...args: readonly string[]) =>
    runTool(program, args, { cwd: folder, env: goEnvironment, timeoutSeconds: 1800 })
  // In the module graph of Kubernetes, most of its packages are compiled already.
  cpSync(join(project, `mirror/go/kubernetes-${versions.kubernetes.version}`), folder, { recursive: true })
  await run('go', 'get', `${module}@${version}`)
  await run('go', 'build', '-mod=mod', '-trimpath', '-ldflags=-s -w', `${module}/cmd/controller`)
  const chart = join((await run('go', 'list', '-m', '-f', '{{.Dir}}', module)).trim(), 'helm/sealed-secrets')

  await run('openssl', ...'req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout tls.key -out tls.crt'.split(' '))
  const read = (name: string) => readFileSync(join(folder, name), 'utf8')
  const key = withMetadata(secret('sealing-key', { 'tls.crt': read('tls.crt'), 'tls.key': read('tls.key') }), {
    namespace: 'sealing',
    labels: { 'sealedsecrets.bitnami.com/sealed-secrets-key': 'active' },
  })
  writeFiles(folder, {
    Dockerfile: 'FROM scratch\nENV PATH=/bin\nCOPY controller /bin/\n',
    'key.yaml': textOf([{ ...key, type: 'kubernetes.io/tls' }]),
  })
  return {
    manifests: await run('helm', 'template', 'sealed-secrets', chart, '--include-crds', '--namespace', 'sealing'),
    /** A SealedSecret of the namespace default. */
    seal: (name: string, field: string, value: string) =>
      objectOf('bitnami.com/v1alpha1', 'SealedSecret', name, {
        spec: { encryptedData: { [field]: encrypt(value, read('tls.crt'), `default/${name}`) } },
      }),
  }
}

/** The operator's format: the length of the wrapped session key, that key, and the value under AES-GCM. */
function encrypt(value: string, certificate: string, label: string): string {
  const sessionKey = randomBytes(32)
  const wrapped = publicEncrypt({ key: certificate, oaepHash: 'sha256', oaepLabel: Buffer.from(label) }, sessionKey)
  const length = Buffer.alloc(2)
  length.writeUInt16BE(wrapped.length)
  const cipher = createCipheriv('aes-256-gcm', sessionKey, Buffer.alloc(12))
  return Buffer.concat([length, wrapped, cipher.update(value), cipher.final(), cipher.getAuthTag()]).toString('base64')
}
