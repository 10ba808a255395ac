import type { Run } from '../../../engine/play/run/run.ts'
import type { Check } from '../../../engine/play/steps/checks.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { type ConfigMap, refOf } from '../../../kube/api/objects.ts'
import { deleteAndWait, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { runKubectl } from '../../../kube/checks/scene.ts'

const limitSeconds = 240

/** Address at which Flux reads a repository of the lab. */
export const urlOf = (name: string): string => `http://git.gitops/${name}.git`

export const checks = (): readonly Check[] => [
  {
    id: 'S5-14',
    title: 'Flux follows a repository: a commit, a change by hand, a revert',
    async look(run) {
      const writer = await writerOf(run)
      const metadata = { name: 'verify', namespace: 'gitops' }
      const note = { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { text: 'first' } }
      const untilText = async (expected: string): Promise<number> => {
        const seconds = await until(run, `the text "${expected}"`, limitSeconds, async () => {
          const text = (await writer.get<ConfigMap>(refOf(note)))?.data?.text
          return text === expected ? true : `the text is "${text}"`
        })
        return Math.round(seconds)
      }
      // JSON is YAML, too.
      return withRepository(run, metadata, JSON.stringify(note), async push => {
        await untilText('first')
        await push('sed -i s/first/second/ deploy/* && git commit -qam second')
        const followed = await untilText('second')
        await writer.patch(refOf(note), { data: { text: 'by hand' } })
        const corrected = await untilText('second')
        await push('git revert --no-edit HEAD')
        const reverted = await untilText('first')
        return `a commit is applied after ${followed} s, a change by hand corrected after ${corrected} s, a revert applied after ${reverted} s`
      })
    },
  },
]

/**
 * Lets Flux follow a new repository with these manifests for a namespace. `push` runs a script in a clone, and pushes its
 * commits. Afterwards the repository is deleted, along with the objects that Flux applied from it.
 */
export async function withRepository<T>(
  run: Run,
  { name, namespace }: { readonly name: string; readonly namespace: string },
  manifests: string,
  work: (push: (script: string) => Promise<unknown>) => Promise<T>,
): Promise<T> {
  const writer = await writerOf(run)
  const [metadata, interval, folder] = [{ name, namespace: 'flux-system' }, '10s', `/tmp/${name}`]
  const source = {
    apiVersion: 'source.toolkit.fluxcd.io/v1',
    kind: 'GitRepository',
    metadata,
    spec: { url: urlOf(name), ref: { branch: 'main' }, interval },
  }
  const kustomization = {
    apiVersion: 'kustomize.toolkit.fluxcd.io/v1',
    kind: 'Kustomization',
    metadata,
    spec: {
      sourceRef: { kind: source.kind, name },
      path: './deploy',
      targetNamespace: namespace,
      prune: true,
      interval,
    },
  }
  const remove = async () => {
    for (const object of [kustomization, source]) await deleteAndWait(run, refOf(object))
    await inGitPod(run, `rm -rf /srv/git/${name}.git ${folder}`)
  }
  // An interrupted check may have left the repository behind.
  await remove()
  try {
    await inGitPod(
      run,
      `mkdir ${folder}
       printf '%s\\n' ${quote(manifests)} > ${folder}/manifests.yaml
       new-repository ${name} ${folder}
       git clone --quiet /srv/git/${name}.git ${folder}/clone`,
    )
    for (const object of [source, kustomization]) await writer.create(object)
    return await work(script => inGitPod(run, `cd ${folder}/clone && ${script} && git push --quiet`))
  } finally {
    await remove()
  }
}

const inGitPod = (run: Run, script: string): Promise<string> =>
  runKubectl(run, ['-n', 'gitops', 'exec', 'deploy/git', '--', 'sh', '-ec', script], limitSeconds)
