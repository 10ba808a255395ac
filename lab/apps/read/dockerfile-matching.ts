/** Finds the Dockerfiles of a project, and the images of its manifests that they build. */
import { basename, dirname, join, relative } from 'node:path'
import { withoutSlips } from '../../../engine/inventory/near-names.ts'
import { type ImageBuild, isFolder, readBuild } from '../../../kube/images/context.ts'
import { hasSource, isPattern } from '../../../kube/images/context-files.ts'
import { splitCopy, withoutPattern } from '../../../kube/images/dockerfile.ts'
import { type Container, repositoryOf } from '../../../kube/systems/images.ts'
import { readContainerStart } from './container-start.ts'
import { type DeclaredBuild, findDeclaredBuilds, readOrEmpty } from './declared-builds.ts'
import { readDockerfileOf } from './dockerfile.ts'
import { isInside, listProjectFiles } from './project.ts'

export interface FoundDockerfile {
  readonly path: string
  /** The name implied by its path: `api` for api/Dockerfile and for Dockerfile.api. */
  readonly name: string
  /** Such as Dockerfile.dev beside a Dockerfile. */
  readonly isVariant: boolean
  readonly declared: readonly DeclaredBuild[]
  /** Counts only for proposals: an entry with only `folder` must keep building the same files. */
  readonly isProposal?: true
}

export type BuildOptions = Pick<ImageBuild, 'target' | 'args'>

const dockerfileName = /^(?:(.+)\.)?(?:docker|container)file(?:[._-](.+))?$/i
/** `DockerfileBroker` and `broker-dockerfile`. */
const joinedName = /^(?:([\w-]+?)[-_]?)?dockerfile([\w-]+)?$/i
const notDockerfile = /\.(dockerignore|md|txt|bak|orig|swp|png|jpe?g|[jt]s|go|py|j2|tpl|template)$|~$|^\./i
const variant = /^(dev|development|prod|production|local|test|ci|debug|staging|multistage|arm\w*)$/i
const genericFolder = /^(\.?docker|dockerfiles|build|src|main)$/i

export const isDockerfile = (path: string): boolean =>
  dockerfileName.test(basename(path)) && !notDockerfile.test(basename(path))

/** `Dockerfile.txt` stands for `Dockerfile`. */
const nameOf = (path: string): string => (isDockerfile(path) ? basename(path) : withoutSlips(basename(path)))

export function findDockerfiles(root: string): readonly FoundDockerfile[] {
  const files = listProjectFiles(root)
  const declared = findDeclaredBuilds(root, files)
  const isMisnamed = (path: string) =>
    isDockerfile(nameOf(path)) &&
    !files.some(other => isDockerfile(other) && other.toLowerCase() === join(dirname(path), nameOf(path)).toLowerCase())
  const hasOtherName = (path: string) =>
    (joinedName.test(basename(path)) || isMisnamed(path) || declared.some(({ dockerfile }) => dockerfile === path)) &&
    /^FROM\s+\S/im.test(readOrEmpty(path))
  return files
    .filter(path => isDockerfile(path) || hasOtherName(path))
    .map(path => {
      const [, prefix, written = prefix] = dockerfileName.exec(nameOf(path)) ?? joinedName.exec(basename(path)) ?? []
      // The letter of `DockerfileB` says less than its folder.
      const suffix = isDockerfile(path) || (written ?? '').length > 1 ? written : undefined
      const isVariant = variant.test(suffix ?? '')
      const folder = relative(root, dirname(path))
        .split('/')
        .findLast(part => !genericFolder.test(part))
      const name = (!isVariant && suffix) || folder || basename(root)
      const own = declared.filter(({ dockerfile }) => dockerfile === path)
      return { path, name, isVariant, declared: own, ...(!isDockerfile(path) && { isProposal: true as const }) }
    })
}

/** A project's folder `postgres` does not make `postgres:16` its own image. */
const officialImages = new Set(
  `adminer alpine bash busybox caddy cassandra consul couchdb debian docker drupal elasticsearch eclipse-mosquitto fluentd
  ghost golang haproxy httpd influxdb kibana kong logstash mariadb memcached mongo mongo-express mysql nats neo4j nextcloud
  nginx node openjdk perl php phpmyadmin postgres python rabbitmq redis registry ruby sonarqube telegraf tomcat traefik
  ubuntu vault wordpress zookeeper`.split(/\s+/),
)
const publishers = new Set(
  `apache bitnami bitnamilegacy confluentinc curlimages docker.elastic.co dpage envoyproxy fluent grafana hashicorp istio
  jaegertracing jenkins k8s.gcr.io keycloak mcr.microsoft.com minio mysql nginx nginxinc oliver006 ollama openzipkin otel
  percona phpmyadmin postgis prom prometheus prometheuscommunity rancher redis registry.k8s.io timescale`.split(/\s+/),
)

export function isWellKnown(image: string): boolean {
  const [first = '', ...rest] = repositoryOf(image)
    .replace(/^quay\.io\//, '')
    .split('/')
  return (rest.length === 0 ? officialImages : publishers).has(first)
}

const splitWords = (name: string): readonly string[] =>
  name
    .replace(/([a-z])([A-Z])/g, '$1-$2')
    .toLowerCase()
    .split(/[^a-z0-9]+/)
    .filter(Boolean)

/** `UserService`, `user_service` and `users-svc` all give `user`. */
function wordsOf(name: string): readonly string[] {
  const words = splitWords(
    splitWords(name)
      .join('-')
      .replace(/\b(front|back)-?end/g, '$1'),
  )
  const significant = words.filter(word => !/^(service|svc|app|image|img|container)$/.test(word))
  return (significant.length > 0 ? significant : words).map(word => word.replace(/(?<=...)(service|s)$/, ''))
}

const synonyms: Readonly<Record<string, string>> = {
  client: 'front',
  ui: 'front',
  web: 'front',
  server: 'back',
  api: 'back',
  database: 'db',
}

/** How well a Dockerfile fits the image of a container; 0 if it does not. */
export function scoreMatch(
  { name, declared }: Pick<FoundDockerfile, 'name' | 'declared'>,
  container: Container,
): number {
  const repository = repositoryOf(container.image)
  if (declared.some(({ image, isGuess }) => !isGuess && image === container.image)) return 70
  if (isWellKnown(container.image)) return 0
  const sameNameBuilds = declared.filter(({ image }) => image && basename(repositoryOf(image)) === basename(repository))
  const image = wordsOf(basename(repository))
  const tagged = wordsOf(basename(container.image))
  const same = (one: readonly string[], other: readonly string[]) => one.join('') === other.join('')
  const canonicalWord = (word: string) => synonyms[word] ?? word
  const scores = [name, ...declared.flatMap(({ service }) => service ?? [])].map(wordsOf).map(words => {
    if (words.length === 0) return 0
    if (same(words, image)) return 50
    // In `shop-api` the last word names the part, and the first the project.
    if (same(words, image.slice(-words.length))) return 40 + words.length
    if (same(words, wordsOf(container.name ?? ''))) return 30
    if (words.every(word => tagged.includes(word))) return 20 + words.length
    if (same(image, words.slice(-image.length))) return 15
    return words.every(word => tagged.map(canonicalWord).includes(canonicalWord(word))) ? 10 : 0
  })
  // An image's name has no capitals to part its words: `shopfront` for the folder `dockerShopFront`.
  const isImage = (words: readonly string[]) => words.length > 1 && same(words, splitWords(basename(repository)))
  const endsWithImage = splitWords(name).some((_, index, words) => isImage(words.slice(index)))
  const byName = Math.max(...scores, endsWithImage ? 15 : 0)
  // Where several builds share a repository, as ana/shop:web and ana/shop:api do, the names decide among them.
  if (sameNameBuilds.some(({ isGuess }) => !isGuess)) return 60 + byName / 10
  return byName + (sameNameBuilds.length > 0 ? 5 : 0)
}

/**
 * Returns the best matching Dockerfiles for each image that has any. A change here changes what existing inventories
 * build, so new rules belong in proposals.ts.
 */
export function matchDockerfiles(
  containers: readonly Container[],
  dockerfiles: readonly FoundDockerfile[],
): ReadonlyMap<string, readonly FoundDockerfile[]> {
  const pairs = containers
    .flatMap(container => dockerfiles.map(file => ({ image: container.image, file, fit: scoreMatch(file, container) })))
    .filter(({ fit }) => fit > 0)
    .sort((one, other) => other.fit - one.fit)
  const taken: typeof pairs = []
  const nameOf = (image: string) => basename(repositoryOf(image))
  for (const pair of pairs) {
    // Once `shop/api` has api/Dockerfile, `other/api-exporter` does not match that Dockerfile.
    const competes = ({ image, file }: typeof pair) =>
      image === pair.image || (file === pair.file && nameOf(image) !== nameOf(pair.image))
    if (!taken.some(better => better.fit > pair.fit && competes(better))) taken.push(pair)
  }
  const matches = new Map<string, readonly FoundDockerfile[]>()
  for (const { image, file } of taken) matches.set(image, [...new Set([...(matches.get(image) ?? []), file])])
  // Pair the last unmatched image and Dockerfile if nothing else matched, or the image name has no registry.
  const images = containers.map(({ image }) => image).filter(image => !isWellKnown(image) && !matches.has(image))
  const files = dockerfiles.filter(({ name }) => !taken.some(({ file }) => file.name === name))
  const isOnePairLeft = new Set(images.map(nameOf)).size === 1 && new Set(files.map(({ name }) => name)).size === 1
  if (isOnePairLeft && (matches.size === 0 || images.every(image => !image.includes('/'))))
    for (const image of images) matches.set(image, files)
  return matches
}

/** Whether the image's name begins or ends with the Dockerfile's: `ana/brokernotes` and broker/Dockerfile. */
export function hasJoinedName(image: string, { name }: FoundDockerfile): boolean {
  const [whole = '', part = ''] = [basename(repositoryOf(image)), name].map(text =>
    text.toLowerCase().replace(/[^a-z0-9]/g, ''),
  )
  return !isWellKnown(image) && part.length >= 4 && (whole.startsWith(part) || whole.endsWith(part))
}

/**
 * `matchDockerfiles`, and then joined names. `other/database-exporter` must not get data/Dockerfile, so such a name
 * counts only if no image has matched, or if another image of the project comes from the same account.
 */
export function matchForProposals(
  containers: readonly Container[],
  dockerfiles: readonly FoundDockerfile[],
): ReadonlyMap<string, readonly FoundDockerfile[]> {
  const matches = matchDockerfiles(containers, dockerfiles)
  const taken = [...matches.values()].flat().map(({ name }) => name)
  const joined = containers
    .filter(({ image }) => !matches.has(image))
    .map(
      ({ image }) =>
        [image, dockerfiles.filter(file => !taken.includes(file.name) && hasJoinedName(image, file))] as const,
    )
    .filter(([, files]) => new Set(files.map(({ name }) => name.toLowerCase())).size === 1)
  const own = [...matches.keys(), ...joined.map(([image]) => image)].map(repositoryOf)
  const hasSibling = (image: string) =>
    own.some(other => other !== repositoryOf(image) && dirname(other) === dirname(repositoryOf(image)))
  const all = new Map([...matches, ...joined.filter(([image]) => matches.size === 0 || hasSibling(image))])
  // No node can pull from localhost, so the last such image gets the last Dockerfile.
  const local = containers.map(({ image }) => image).filter(image => isOnLocalhost(image) && !all.has(image))
  const used = [...all.values()].flat().map(({ name }) => name)
  const unused = dockerfiles.filter(({ name }) => !used.includes(name))
  if (new Set(local.map(repositoryOf)).size === 1 && new Set(unused.map(({ name }) => name)).size === 1)
    for (const image of local) all.set(image, unused)
  return all
}

const isOnLocalhost = (image: string): boolean => /^(localhost|127\.0\.0\.1)(:\d+)?\//.test(image)

/** Whether an image of a local registry has got this Dockerfile only because both were left over. */
export const isPairGuessed = (use: Container, file: FoundDockerfile): boolean =>
  isOnLocalhost(use.image) && scoreMatch(file, use) === 0 && !hasJoinedName(use.image, file)

/** Missing `COPY` sources that fail with every builder. A glob needs its folder, unless another source exists. */
export function missingSources(sources: readonly string[], folder: string): readonly string[] {
  const missing = sources.filter(source => !hasSource(folder, source))
  return missing.filter(
    source => !isPattern(source) || (missing.length === sources.length && !hasSource(folder, withoutPattern(source))),
  )
}

/** Files that a command needs: after `COPY . .` nothing else says which folder is the build context. */
const filesOfCommands = {
  'requirements.txt': /-r requirements\.txt/,
  'package.json': /\b(npm|yarn|pnpm) /,
  'go.mod': /\bgo (build|mod) /,
  'pom.xml': /\bmvnw? /,
}

/** Only a folder such as docker/ keeps Dockerfiles apart from their sources. */
const dockerFolder = /(^|\/)\.?docker(files)?(\/|$)/i

/**
 * The first folder that has what the Dockerfile needs: a declared context, the Dockerfile's folder, an ancestor, or a
 * likely source folder.
 */
export function findContext(
  { path, name, declared }: FoundDockerfile,
  root: string,
  options: BuildOptions = {},
): string {
  const { copies, text } = readBuild({ ...options, name, folder: root, dockerfile: path }, 'linux/amd64')
  const own = dirname(path)
  const folders = declared.map(({ context }) => context).filter(context => isInside(context, root) && isFolder(context))
  for (let folder = own; folder !== root; folder = dirname(folder)) folders.push(folder)
  folders.push(root, join(root, name))
  const isInDockerFolder = dockerFolder.test(relative(root, own))
  if (isInDockerFolder) folders.push(join(root, 'app'), join(root, 'src'))
  const implied = Object.entries(filesOfCommands).flatMap(([file, command]) =>
    isInDockerFolder && command.test(text) ? file : [],
  )
  const costs = folders.map(
    folder =>
      copies.flatMap(({ sources }) => missingSources(sources, folder)).length * 10 +
      missingSources(implied, folder).length,
  )
  return folders[costs.indexOf(Math.min(...costs))] ?? root
}

/**
 * Whether tally/Dockerfile copies `tally` as the program that the container starts. The parent folder has that source
 * too, but as a folder.
 */
export function copiesOwnProgram(
  { path, name }: FoundDockerfile,
  container: Container,
  options: BuildOptions,
): boolean {
  const dockerfile = readDockerfileOf({ ...options, name, folder: dirname(path), dockerfile: path })
  const instructions = dockerfile?.stages.at(-1)?.instructions ?? []
  const split = (text: string) => text.match(/[^\s"',[\]]+/g) ?? []
  const folder = basename(dirname(path))
  const copy = instructions.find(({ name, text }) => {
    const [source, more] = splitCopy(text).sources
    return /^(COPY|ADD)$/.test(name) && !text.includes('--from') && !more && source?.replace(/^\.\//, '') === folder
  })
  // A later command may compile the folder into a program of its name.
  if (!copy || instructions.some(each => each.line > copy.line && each.name === 'RUN' && !/^chmod /.test(each.text)))
    return false
  const { entrypoint, cmd } = readContainerStart({ value: { ...container }, path: [] }, dockerfile)
  const words = [entrypoint, cmd].flatMap(start => start?.words ?? []).flatMap(split)
  const program = words.find(word => !/^(.*\/)?(ba)?sh$|^(-c|exec)$/.test(word))
  return program !== undefined && [folder, basename(splitCopy(copy.text).target)].includes(basename(program))
}

/** Whether nothing declares this context, and the Dockerfile does not simply lie beside all that it copies. */
export function isContextGuessed(
  { path, name, declared }: FoundDockerfile,
  root: string,
  context: string,
  options: BuildOptions,
): boolean {
  const declarations = declared.filter(build => build.context === context)
  if (declarations.some(({ isGuess }) => !isGuess)) return false
  const { copies } = readBuild({ ...options, name, folder: context, dockerfile: path }, 'linux/amd64')
  const sources = copies.flatMap(copy => copy.sources)
  if (copies.some(copy => missingSources(copy.sources, context).length > 0)) return true
  // `COPY . .` fits every folder.
  const fitsAnywhere = sources.length > 0 && sources.every(source => /^[./*]*$/.test(source))
  return declarations.length === 0 && fitsAnywhere && dockerFolder.test(relative(root, dirname(path)))
}
