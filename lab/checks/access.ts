// Rubric checks with `as`: they query a subject's RBAC permissions, as `kubectl auth can-i` does.

import { expect } from '../../engine/play/steps/checks.ts'
import { truncateList } from '../../engine/report/text.ts'
import { groupOf } from '../../kube/api/objects.ts'
import { stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import type { Warn } from './forms.ts'
import { actionPattern, type CheckOf, subjectPattern } from './forms.ts'
import type { ClusterObjects } from './objects.ts'

/** After a slash, any other word is the name of an object. */
const subresources = new Set(
  'log exec attach portforward proxy status scale eviction token binding approval finalize resize ephemeralcontainers'.split(
    ' ',
  ),
)

/** Returns a summary of the permissions. Throws `CheckFailed`. */
export async function checkAccess(check: CheckOf<'as'>, cluster: ClusterObjects, warn: Warn): Promise<string> {
  const namespace = check.namespace ?? cluster.namespace
  const [reader, subject] = await Promise.all([cluster.reader(), findSubject(check.as, namespace, cluster)])
  const [can, cannot] = [[check.can ?? []].flat(), [check.cannot ?? []].flat()]
  const isIntended = (name: string) => can.some(action => actionPattern.exec(action)?.[3] === name)
  async function review(action: string, isWanted: boolean) {
    const [, verbs = '', word = '', part, scope = `-n ${namespace}`] = actionPattern.exec(action) ?? []
    const kind = word === '*' ? undefined : await cluster.requireKind(word)
    const resource = {
      group: kind ? groupOf(kind) : '*',
      resource: kind?.resource ?? '*',
      ...(part && { [subresources.has(part) ? 'subresource' : 'name']: part }),
      ...(scope !== '-A' && kind?.namespaced !== false && { namespace: scope.slice('-n '.length) }),
    }
    const names = isWanted || part ? [] : await listResourceNames(resource, cluster)
    const answers = verbs.split(',').map(async verb => {
      const ask = (more = {}) => reader.isAllowed({ ...subject, resourceAttributes: { ...resource, verb, ...more } })
      const isAllowed = await ask()
      for (const name of isAllowed ? [] : names.filter(each => !isIntended(each)))
        if (await ask({ name }))
          warn(
            `${check.as} can ${verb} ${word}/${name} through resourceNames; to forbid that, add '${action.replace(`${verbs} ${word}`, () => `${verb} ${word}/${name}`)}' to cannot`,
          )
      return isAllowed === isWanted ? [] : [`${isAllowed ? 'can' : 'cannot'} ${action.replace(verbs, verb)}`]
    })
    return (await Promise.all(answers)).flat()
  }
  const reviews = [...can.map(action => review(action, true)), ...cannot.map(action => review(action, false))]
  const wrong = (await Promise.all(reviews)).flat()
  expect(wrong.length === 0, `${check.as} ${truncateList(wrong, 6).join('; ')}`)
  return `${check.as} ${[...can.map(one => `can ${one}`), ...cannot.map(one => `cannot ${one}`)].join('; ')}`
}

const maxNames = 20

/** The objects of a resource that roles name. A question about the whole resource does not cover these grants. */
async function listResourceNames(
  { resource, namespace }: { readonly resource: string; readonly namespace?: string },
  cluster: ClusterObjects,
): Promise<readonly string[]> {
  const kinds = namespace ? ['roles', 'clusterroles'] : ['clusterroles']
  // The names are only for a warning, and the grader may lack the right to list roles.
  const lists = await Promise.all(kinds.map(get => cluster.select({ get, namespace }).catch(() => undefined)))
  const names = lists
    .flatMap(list => list?.objects ?? [])
    .filter(({ metadata }) => !/^(system|kubeadm):/.test(metadata.name))
    .flatMap(role => valuesAt(role, 'rules'))
    .filter(rule => stringsAt(rule, 'resources').some(each => each === resource || each === '*'))
    .flatMap(rule => stringsAt(rule, 'resourceNames'))
  return [...new Set(names)].slice(0, maxNames)
}

/** Returns the subject with the groups that the API server adds on authentication. */
async function findSubject(written: string, defaultNamespace: string, cluster: ClusterObjects) {
  const [, namespace = defaultNamespace, account, type, name = ''] = subjectPattern.exec(written) ?? []
  const everyone = 'system:authenticated'
  if (type === 'user') return { user: name, groups: [everyone] }
  if (type === 'group') return { groups: [name, everyone] }
  const { objects, asked } = await cluster.select({ get: `serviceaccount/${account}`, namespace })
  expect(objects.length > 0, `${asked} does not exist`)
  const groups = ['system:serviceaccounts', `system:serviceaccounts:${namespace}`, everyone]
  return { user: `system:serviceaccount:${namespace}:${account}`, groups }
}
