import * as z from 'zod'
import type { ArchiveEntry, ImageEntry } from './app-entry.ts'
import { listOf, oneOf, strictObject } from './provider-fields.ts'

const text = (what: string) => z.string({ error: what }).min(1, { error: what })
const path = text('a path, such as ../shop')

/** Accepts a string in place of the long form. */
const withShorthand = <T extends z.ZodType>(expand: (text: string) => unknown, schema: T) =>
  z.preprocess(value => (typeof value === 'string' && value !== '' ? expand(value) : value), schema)

const paths = withShorthand(one => [one], listOf('paths', path).min(1, { error: 'at least one path' }))

/** YAML reads 3.10 as 3.1, so only whole numbers may go without quotes. */
const argument = z
  .custom(value => typeof value === 'string' || typeof value === 'boolean' || Number.isInteger(value), {
    error: 'a string, such as "3.10" in quotes',
  })
  .transform(String)

const image = withShorthand(
  context => ({ context }),
  strictObject('a build context, { context, dockerfile, target, args }, or { archive }', {
    archive: path.exactOptional(),
    context: path.exactOptional(),
    dockerfile: path.exactOptional(),
    target: text('the name of a stage').exactOptional(),
    args: z.record(z.string(), argument, { error: 'build arguments, `NAME: value`' }).exactOptional(),
  })
    .refine(({ archive, ...build }) => (archive ? Object.keys(build).length === 0 : build.context), {
      error: 'a build with its `context`, or only an `archive`',
    })
    .transform(entry => entry as ImageEntry | ArchiveEntry),
)

const command = strictObject('a command, as { run, sources, creates }', {
  run: text('a command, such as go build'),
  cwd: path.optional(),
  sources: paths,
  creates: paths,
})

const label = 'a name of lower-case letters, digits and dashes'
const namespace = z.string({ error: label }).regex(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/, { error: label })

const dataFields = {
  envFile: paths.optional(),
  files: z.union([paths, z.record(z.string(), path)], { error: 'a list of paths, or `key: path`' }).optional(),
  namespace: namespace.optional(),
}

const dataEntries = <Shape extends z.ZodRawShape>(fields: Shape) =>
  z.record(
    z.string(),
    withShorthand(envFile => ({ envFile }), strictObject('an env file, or { envFile, files }', fields)),
    { error: 'objects, each as `name: env file`' },
  )

const target = 'storage, public, host/NAME, service/NAME, text/TEXT or keep'
const replacement = z
  .string({ error: target })
  .regex(/^(storage|public|keep|host\/[^/\s]+|service\/([^/\s]+\/)?[^/\s]+|text\/[\s\S]*)$/, { error: target })

/** Each image is built, and each replacement is tried on every text of the manifests. */
const atMost = (limit: number) =>
  z.refine<object>(entries => Object.keys(entries).length <= limit, { params: { maxEntries: limit } })

const app = strictObject('a folder, or { manifests, images, ... }', {
  folder: path.optional(),
  manifests: paths.optional(),
  loadRestrictor: oneOf(['LoadRestrictionsRootOnly', 'LoadRestrictionsNone']).optional(),
  chart: text('the path or the name of a chart').optional(),
  release: namespace.optional(),
  repository: text('the URL of a chart repository').optional(),
  version: text('a version, such as 1.2.3').optional(),
  values: z.record(z.string(), z.json(), { error: 'values, `name: value`' }).optional(),
  valuesFiles: paths.optional(),
  namespace: namespace.optional(),
  images: z.record(z.string(), image, { error: 'images, each as `name: build context`' }).check(atMost(200)).optional(),
  prebuild: listOf('commands, each as `- run: COMMAND`', command).optional(),
  // The lab validates each check, because their forms are about Kubernetes.
  test: listOf('checks, such as [{ http: service/web }]', z.unknown()).optional(),
  sync: paths.optional(),
  pull: listOf('image names', text('an image name')).optional(),
  requires: listOf('systems or apps', text('a name')).optional(),
  secrets: dataEntries({ ...dataFields, type: text('the type of a Secret').optional() }).optional(),
  configMaps: dataEntries(dataFields).optional(),
  replace: z
    .record(text('a text'), replacement, { error: 'replacements, each as `ADDRESS: storage`' })
    .check(atMost(1000))
    .optional(),
  broker: z.union([z.literal(false), namespace], { error: 'the name of a Service, or false' }).optional(),
  publish: z
    .union([z.boolean(), z.array(text('an image name'))], { error: 'true, or a list of image names' })
    .optional(),
  publicFiles: paths.optional(),
  omit: withShorthand(one => [one], listOf('kinds or objects', text('Kind or Kind/name'))).optional(),
  ingress: oneOf(['nginx', 'traefik']).optional(),
})

/** The key `apps` of an inventory. Its paths are relative to the inventory. */
export const apps = z.record(
  z.string(),
  withShorthand(folder => ({ folder }), app),
  { error: 'applications, each as `name: folder`' },
)
