/**
 * The suite's images, after upstream's Dockerfiles in test/images, with Debian's programs in place of those of Alpine and
 * Docker Hub. They have what the conformance tests use, and not what only other tests use.
 */
import { chmod, cp, mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { openSuite } from '../../../mirror/debian-archive.ts'
import { buildMinimalRoot, registryProgram } from '../../../mirror/image-programs.ts'
import { type Layer, packLayer } from '../../../mirror/images/image.ts'
import { pushImage, withRegistry } from '../../../mirror/images/temporary-registry.ts'
import type { MirrorStep, StepWork } from '../../../mirror/step.ts'
import { readImageNames, suite } from './suite.ts'

/** Replaces registry.k8s.io/e2e-test-images. The suite takes pause and etcd from the lab's mirror. */
export const imageRegistry = 'conformance.test'
export const imageRepository = `${imageRegistry}/e2e-test-images`

const debianPackages = ['busybox', 'bash', 'curl', 'bind9-dnsutils', 'netcat-openbsd', 'iproute2', 'libc-bin', 'nginx']

const debianPrograms = {
  busybox: ['usr/bin/busybox', 'usr/bin/bash'],
  network: ['curl', 'dig', 'nslookup', 'getent', 'nc.openbsd', 'ip', 'ss'].map(name => `usr/bin/${name}`),
  nginx: ['usr/sbin/nginx'],
}

/** Creates a root file system for each set of programs, with only their libraries: slow nodes unpack them. */
const debianRoots: MirrorStep = {
  name: 'conformance-debian',
  summary: "Debian's programs for the test images",
  needs: [],
  debianPackages: ['binutils', 'debian-archive-keyring'],
  coldSeconds: 30,
  inputs: async () => ['revision 1', JSON.stringify([debianPackages, debianPrograms])],
  async build(work) {
    const root = join(work.scratch, 'root')
    await mkdir(root, { recursive: true })
    // Debian 13 has upstream's version of BusyBox.
    const debian = await openSuite(work, 'trixie')
    for (const file of await debian.fetch(debianPackages, { withDependencies: true }))
      await work.run('dpkg-deb', ['-x', file, root])
    for (const [name, programs] of Object.entries(debianPrograms))
      await buildMinimalRoot(work, root, join(work.out, name), programs)

    const busybox = join(work.out, 'busybox')
    const applets = (await work.run('chroot', [busybox, '/bin/busybox', '--list'])).trim().split('\n')
    for (const applet of applets.filter(name => name !== 'busybox'))
      await symlink('busybox', join(busybox, 'usr/bin', applet))
    await symlink('nc.openbsd', join(work.out, 'network/usr/bin/nc'))
  },
}

/** A file of a layer. `copy` is a path in the folder of the step `suite`. */
type File = { readonly text: string } | { readonly link: string } | { readonly copy: string; readonly mode: number }
type Files = Readonly<Record<string, File>>
/** Files, or one of Debian's root file systems. */
type Content = Files | keyof typeof debianPrograms

interface TestImage {
  readonly layers: readonly Content[]
  readonly entrypoint?: readonly string[]
  readonly command?: readonly string[]
}

const program = (name: string, mode = 0o755): File => ({ copy: name, mode })
const upstreamFile = (path: string): File => ({ copy: `files/${path}`, mode: 0o644 })

const base: readonly Content[] = [
  'busybox',
  {
    'etc/passwd': { text: 'root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n' },
    'etc/group': { text: 'root:x:0:\nnogroup:x:65534:\n' },
    'etc/nsswitch.conf': { text: 'passwd: files\ngroup: files\nhosts: files dns\n' },
  },
]

const agnhostFiles: Files = {
  agnhost: program('agnhost'),
  'agnhost-2': { link: 'agnhost' },
  'localhost.crt': upstreamFile('agnhost/porter/localhost.crt'),
  'localhost.key': upstreamFile('agnhost/porter/localhost.key'),
}

/** The test of image volumes looks for the name of upstream's distribution in this file. */
const osRelease = (image: string): Files => ({
  'etc/os-release': { text: `ID=debian\nPRETTY_NAME="${image}, rebuilt with Debian 13 in place of Alpine Linux"\n` },
})

const agnhost = (image: string, command: string, ...more: readonly Files[]): TestImage => ({
  layers: [...base, 'network', agnhostFiles, osRelease(image), ...more],
  entrypoint: ['/agnhost'],
  command: [command],
})

const webServer = (animal: string): TestImage =>
  agnhost(animal, 'test-webserver', {
    [`${animal}.jpg`]: upstreamFile(`${animal}/html/${animal}.jpg`),
    'data.json': upstreamFile(`${animal}/html/data.json`),
  })

const nginxFiles: Files = {
  'etc/nginx/nginx.conf': { text: 'events {}\nhttp { access_log /dev/stdout; server { listen 80; } }\n' },
  'usr/share/nginx/html/index.html': { text: 'Welcome to nginx!\n' },
  // nginx creates its temporary folders in here.
  'var/lib/nginx/.keep': { text: '' },
}

/** By the names and tags in upstream's test/utils/image/manifest.go. All programs have the versions of today. */
const testImages: Readonly<Record<string, TestImage>> = {
  // Tests expect the error messages of BusyBox from `/bin/sh`, and that `sh -c env` prints variables such as `data-1`.
  // Debian's BusyBox drops those, and bash keeps them.
  'busybox:1.38.0-1': { layers: [...base, { 'usr/local/bin/sh': { link: '/bin/bash' } }], command: ['sh'] },
  'agnhost:2.68.0': agnhost('agnhost 2.68.0', 'pause'),
  'agnhost:2.55': agnhost('agnhost 2.55', 'pause'),
  'kitten:1.10': webServer('kitten'),
  'nautilus:1.10.0': webServer('nautilus'),
  'glibc-dns-testing:2.1.1': { layers: [...base, 'network'], command: ['bash'] },
  'nginx:1.27.0-2': { layers: [...base, 'nginx', nginxFiles], command: ['nginx', '-g', 'daemon off;'] },
  'nonewprivs:1.4': { layers: [...base, { 'usr/local/bin/nnp': program('nnp', 0o6755) }], command: ['nnp'] },
  'sample-apiserver:1.33.8': {
    layers: [...base, { 'sample-apiserver': program('sample-apiserver') }],
    entrypoint: ['/sample-apiserver'],
  },
}

/** Store of a docker-registry with all test images. */
export const images: MirrorStep = {
  name: 'conformance-images',
  summary: `${Object.keys(testImages).length} test images in a registry`,
  needs: [suite, debianRoots, registryProgram],
  debianPackages: [],
  coldSeconds: 20,
  inputs: async () => ['revision 1', JSON.stringify(testImages)],
  build: work =>
    withRegistry(work, join(work.outputOf(registryProgram), 'docker-registry'), work.out, async client => {
      await assertCurrentTags(work.outputOf(suite))
      const packed = new Map<Content, Layer>()
      for (const [name, { layers: contents, entrypoint = [], ...rest }] of Object.entries(testImages)) {
        work.progress(`packing ${name}`)
        const layers: Layer[] = []
        for (const content of contents) {
          const layer =
            packed.get(content) ?? (await packLayer(work, { root: await gather(content, packed.size, work) }))
          packed.set(content, layer)
          layers.push(layer)
        }
        await pushImage(client, { ...rest, reference: `${imageRepository}/${name}`, entrypoint, layers: [] }, layers)
      }
    }),
}

/** Even a patch release of Kubernetes can change a tag. Each test with that image would then wait for its timeout. */
async function assertCurrentTags(suiteFolder: string): Promise<void> {
  const wanted = await readImageNames(suiteFolder)
  const outdated = Object.keys(testImages).filter(name => !wanted.includes(name))
  if (outdated.length > 0)
    throw new Error(`The suite does not pull ${outdated.join(', ')}. Take the tag from ${suiteFolder}/manifest.go.`)
}

/** Returns a folder with the content of a layer. */
async function gather(content: Content, number: number, work: StepWork): Promise<string> {
  if (typeof content === 'string') return join(work.outputOf(debianRoots), content)
  const root = join(work.scratch, `layer-${number}`)
  await rm(root, { recursive: true, force: true })
  for (const [name, file] of Object.entries(content)) {
    const path = join(root, name)
    await mkdir(dirname(path), { recursive: true })
    if ('text' in file) await writeFile(path, file.text)
    else if ('link' in file) await symlink(file.link, path)
    else {
      await cp(join(work.outputOf(suite), file.copy), path)
      await chmod(path, file.mode)
    }
  }
  return root
}

/** Each after those that it needs. */
export const conformanceSteps: readonly MirrorStep[] = [suite, debianRoots, registryProgram, images]
