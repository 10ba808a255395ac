// Grades the objects of any cluster, through a kubeconfig that may be somebody else's.
import { isIP } from 'node:net'
import { dirname, resolve } from 'node:path'
import { parse } from 'yaml'
import * as z from 'zod'
import { usageError } from '../../../engine/errors.ts'
import { ApiClient } from '../../../kube/api/client.ts'
import { ClusterReader } from '../../../kube/api/reader.ts'
import { type Endpoint, Transport } from '../../../kube/api/transport.ts'
import { checkAccess } from '../../../lab/checks/access.ts'
import { NotGraded } from '../../../lab/checks/forms.ts'
import { ClusterObjects } from '../../../lab/checks/objects.ts'
import { type Graded, markChecks } from './marks.ts'
import type { Rubric } from './rubric.ts'
import { readSmallFile } from './small-file.ts'

/** Only checks of the forms `get` and `as` are graded. Throws `kubeconfig-unsupported`. */
export async function gradeCluster(rubric: Rubric, file: string, context?: string): Promise<Graded> {
  const { name, namespace, endpoint } = await readKubeconfig(file, context).catch((error: Error) => {
    throw usageError({
      code: 'kubeconfig-unsupported',
      message: 'The kubeconfig cannot be used',
      place: file,
      cause: error.message,
      next: 'Use a file with an https server, and a client certificate or a token, as kind and minikube write it.',
    })
  })
  const client = new ApiClient(new Transport(endpoint), undefined, undefined, { failsFast: true })
  const objects = new ClusterObjects(async () => new ClusterReader(client), rubric.namespace)
  const marks = await markChecks(rubric, {
    isDisruptive: () => false,
    async evaluateCheck(check, warn) {
      if (!('get' in check || 'as' in check)) throw new NotGraded('needs a lab: --kubeconfig reads only objects')
      if (namespace !== 'default' && !(check.namespace ?? rubric.namespace))
        warn(`grade looks in the namespace default, not in that of the context; add --namespace ${namespace}`)
      return 'get' in check ? objects.evaluate(check, warn) : checkAccess(check, objects, warn)
    },
  }).finally(() => client.close())
  return { target: `context ${name}`, marks }
}

const settings = z.record(z.string(), z.unknown()).nullish()
const entries = z.array(z.object({ name: z.string(), cluster: settings, user: settings, context: settings })).nullish()
const shape = z.object({
  'current-context': z.string().nullish(),
  clusters: entries,
  users: entries,
  contexts: entries,
})

/** With `tokenFile`, a kubeconfig could send any file of this machine to its server. */
const unsupported: Readonly<Record<string, string>> = {
  exec: 'grade runs no program',
  'auth-provider': 'grade uses no plugin',
  tokenFile: 'write the token into the kubeconfig',
  'insecure-skip-tls-verify': 'set certificate-authority instead',
  'proxy-url': 'grade uses no proxy',
  as: 'grade does not impersonate',
}

interface Context {
  readonly name: string
  readonly namespace: string
  readonly endpoint: Endpoint
}

async function readKubeconfig(file: string, chosen?: string): Promise<Context> {
  const config = parseConfig(await readSmallFile(file))
  const name = chosen ?? config['current-context']
  if (!name) throw new Error('it has no current-context; choose one with --context')
  const find = (part: 'context' | 'cluster' | 'user', wanted: unknown) => {
    const found = config[`${part}s`]?.find(entry => entry.name === wanted)?.[part]
    if (!found) throw new Error(`it has no ${part} ${wanted}`)
    return found
  }
  const context = find('context', name)
  const values = { ...find('user', context.user), ...find('cluster', context.cluster) }
  for (const [key, why] of Object.entries(unsupported))
    if (values[key]) throw new Error(`the context ${name} uses ${key}: ${why}`)

  const readPem = async (key: string): Promise<string> => {
    if (values[`${key}-data`]) return Buffer.from(String(values[`${key}-data`]), 'base64').toString()
    if (!values[key]) return ''
    return readSmallFile(resolve(dirname(file), String(values[key]))).catch((error: Error) => {
      throw new Error(`${key} ${values[key]}: ${error.message}`)
    })
  }
  const server = URL.canParse(String(values.server)) ? new URL(String(values.server)) : undefined
  if (server?.protocol !== 'https:' || server.pathname !== '/') throw new Error('its server is not https://HOST[:PORT]')
  const host = server.hostname.replace(/^\[|\]$/g, '')
  const endpoint = {
    host,
    port: Number(server.port || 443),
    serverName: String(values['tls-server-name'] ?? (isIP(host) ? '' : host)),
    ca: await readPem('certificate-authority'),
    cert: await readPem('client-certificate'),
    key: await readPem('client-key'),
    token: values.token ? String(values.token).trim() : undefined,
  }
  if (!endpoint.token && !(endpoint.cert && endpoint.key))
    throw new Error(`the user ${context.user} has neither a token nor a client certificate with its key`)
  return { name, namespace: String(context.namespace || 'default'), endpoint }
}

/** The parser's own messages quote the file, which has credentials. */
function parseConfig(text: string): z.infer<typeof shape> {
  try {
    return shape.parse(parse(text, { logLevel: 'error' }))
  } catch {
    throw new Error('it is not a kubeconfig in YAML or JSON')
  }
}
