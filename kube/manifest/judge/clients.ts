/** Who has the address of a Service, by the settings that its containers get. */
import { type AnyObject, keyOf, type ObjectRef, refOf, type Service } from '../../api/objects.ts'
import type { Catalog, Declared } from '../catalog.ts'
import { configsOf, containerFields, stringsAt, valuesAt } from '../references.ts'
import { mappingAt, selects } from '../selectors.ts'
import type { LabSnapshot } from './snapshot.ts'

/** A declared workload, or a pod or Job of the cluster. */
type Client = Pick<Declared, 'object' | 'services' | 'imageSettings'>

/** A variable, a key of a ConfigMap or Secret, or a command line, which has no name. */
type Setting = readonly [name: string, value: string]

/** The command lines and variables that a pod, or the template of a workload, has itself. */
export const listOwnSettings = (object: AnyObject): readonly Setting[] =>
  containerFields(object).flatMap(({ value: container }): readonly Setting[] => [
    ['', stringsAt(container, 'command', 'args').join(' ')],
    ...valuesAt(container, 'env').map(
      (env): Setting => [stringsAt(env, 'name').join(), stringsAt(env, 'value').join()],
    ),
  ])

export function listSettings({ object, imageSettings = [] }: Client, catalog: Catalog): readonly Setting[] {
  const ofConfigs = configsOf(object).flatMap(ref =>
    Object.entries(mappingAt(catalog.find(ref)?.object, 'data')).map(
      ([name, value]): Setting => [name, ref.kind === 'Secret' ? `${Buffer.from(`${value}`, 'base64')}` : `${value}`],
    ),
  )
  return [...listOwnSettings(object), ...ofConfigs, ...imageSettings]
}

const addressVariable = /(HOST(NAME)?|ADDR(ESS)?|SERVERS?|SERVICE|BROKERS?|ENDPOINT|UR[IL])$/i

/** The name alone may be a user or a role, so it counts only where an address stands. */
function isNameIn([variable, text]: Setting, { name, namespace }: ObjectRef, isNeighbour: boolean): boolean {
  if (!text.includes(name)) return false
  const host = RegExp.escape(name)
  const qualified = String.raw`(?<![\w-])${host}\.${RegExp.escape(`${namespace}`)}(\.svc|(?![\w.-]))`
  const short = [
    String.raw`(//|@)${host}(?![\w.-])(?![^\s/]*@)`,
    String.raw`(?<![\w/-])${host}[: ]\d{2,5}(?![\w.@-])`,
    String.raw`(-h|--host|nslookup)[= ]${host}(?![\w.-])`,
    ...(addressVariable.test(variable) ? [`^${host}$`] : []),
  ]
  return new RegExp([qualified, ...(isNeighbour ? short : [])].join('|')).test(text)
}

/** How a client finds a Service that is not its own; undefined if it does not. The log of its failure counts too. */
export function findAddress(
  service: Service,
  client: Client,
  { catalog, workloads }: Pick<LabSnapshot, 'catalog' | 'workloads'>,
): 'name' | 'cluster IP' | undefined {
  const { object } = client
  const ref = refOf(service)
  if (selects(service as unknown as AnyObject, object)) return undefined
  const { log = '' } = workloads.find(({ declared }) => declared === client)?.failure?.evidence ?? {}
  const settings: readonly Setting[] = [...listSettings(client, catalog), ['', log]]
  const replaced = [client, ...configsOf(object).map(config => catalog.find(config))].flatMap(
    user => user?.services ?? [],
  )
  const hasClusterIp = ([, text]: Setting) => text.match(/\d+(\.\d+){3}/g)?.includes(service.spec.clusterIP ?? '')
  if (replaced.some(other => keyOf(other) === keyOf(ref)) || settings.some(hasClusterIp)) return 'cluster IP'
  return settings.some(setting => isNameIn(setting, ref, object.metadata.namespace === ref.namespace))
    ? 'name'
    : undefined
}
