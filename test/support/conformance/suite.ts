import { cp, readFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { parse } from 'yaml'
import { goEnvironment } from '../../../kube/images/go-program.ts'
import { versions } from '../../../kube/versions.ts'
import type { MirrorStep } from '../../../mirror/step.ts'

const { version } = versions.kubernetes
const moduleFolder = join(import.meta.dirname, 'go')
/** As in the mirror, whose compiled packages Go's cache then reuses. */
const flags = ['-mod=readonly', '-trimpath', '-buildvcs=false']
const linkerFlags = `-ldflags=-s -w -X k8s.io/component-base/version.gitVersion=v${version}`

const programs = {
  ginkgo: 'github.com/onsi/ginkgo/v2/ginkgo',
  agnhost: 'k8s.io/kubernetes/test/images/agnhost',
  nnp: 'k8s.io/kubernetes/test/images/nonewprivs',
  'sample-apiserver': 'k8s.io/sample-apiserver',
}

/** Files below the module's test/images that upstream's Dockerfiles copy. */
const imageFiles = [
  ...['agnhost/porter/localhost.crt', 'agnhost/porter/localhost.key'],
  ...['kitten', 'nautilus'].flatMap(name => [`${name}/html/${name}.jpg`, `${name}/html/data.json`]),
]

/** Upstream's lists of tests and of images. */
const lists = ['test/conformance/testdata/conformance.yaml', 'test/utils/image/manifest.go']

/** Creates `e2e.test`, the programs above, `files/`, and the lists. */
export const suite: MirrorStep = {
  name: 'conformance-suite',
  summary: `The conformance suite of Kubernetes ${version} from its Go module`,
  needs: [],
  debianPackages: [],
  usesGo: true,
  coldSeconds: 240,
  inputs: async () => [
    'revision 1',
    ...(await Promise.all(['go.mod', 'go.sum'].map(file => readFile(join(moduleFolder, file), 'utf8')))),
    JSON.stringify([flags, linkerFlags, programs, imageFiles, lists]),
  ],
  async build({ out, run, progress }) {
    const env = { ...goEnvironment, GOTOOLCHAIN: 'local' }
    const go = (...args: readonly string[]) => run('go', args, { cwd: moduleFolder, env, silenceSeconds: 3600 })
    const module = JSON.parse(await go('mod', 'download', '-json', 'k8s.io/kubernetes'))
    if (module.Version !== `v${version}`)
      throw new Error(`${moduleFolder}/go.mod has Kubernetes ${module.Version}, and the mirror has ${version}`)

    progress('e2e.test')
    await go('test', '-c', '-vet=off', ...flags, linkerFlags, '-o', join(out, 'e2e.test'), 'k8s.io/kubernetes/test/e2e')
    for (const [name, path] of Object.entries(programs)) {
      progress(name)
      await go('build', ...flags, '-ldflags=-s -w', '-o', join(out, name), path)
    }
    for (const file of imageFiles) await cp(join(module.Dir, 'test/images', file), join(out, 'files', file))
    for (const list of lists) await cp(join(module.Dir, list), join(out, basename(list)))
  },
}

/** Full names of all conformance tests. */
export async function readTestNames(suiteFolder: string): Promise<readonly string[]> {
  const tests: readonly { codename: string }[] = parse(await readFile(join(suiteFolder, 'conformance.yaml'), 'utf8'))
  return tests.map(({ codename }) => codename)
}

/** The images that the suite pulls from its own repository, as `name:tag`. */
export async function readImageNames(suiteFolder: string): Promise<readonly string[]> {
  const manifest = await readFile(join(suiteFolder, 'manifest.go'), 'utf8')
  return [...manifest.matchAll(/PromoterE2eRegistry, "(.+?)", "(.+?)"/g)].map(([, name, tag]) => `${name}:${tag}`)
}
