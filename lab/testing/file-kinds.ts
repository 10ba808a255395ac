/** Each kind of file that users write: a clean sample, and the reader that a command uses for it. */
import { dirname, join } from 'node:path'
import { loadRoster } from '../../course/commands/grade/roster.ts'
import { loadRubric } from '../../course/commands/grade/rubric.ts'
import { loadInventory } from '../../engine/inventory/load.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { readBuild } from '../../kube/images/context.ts'
import { listContext } from '../../kube/images/context-files.ts'
import { assertNoMistakes } from '../../kube/manifest/read/parsed.ts'
import { readManifests } from '../../kube/manifest/read/sources.ts'
import { readCompose } from '../apps/draft/compose/config.ts'
import { readEnvFile } from '../apps/read/env-file.ts'

export interface FileKind {
  readonly name: string
  readonly text: string
  /** What `read` returns for the sample. */
  readonly meaning: unknown
  read(file: string): unknown
}

async function readConfigMaps(file: string): Promise<unknown> {
  const { objects, mistakes, notes } = await readManifests([file])
  assertNoMistakes(mistakes)
  return [...objects.map(({ object }) => object.data), ...notes.map(({ message }) => message)]
}

export const fileKinds = {
  inventory: {
    name: 'andamio.yaml',
    text: 'lab: shop\n# Práctica 2\nprovider: local\nhosts:\n  cp: { groups: [control-plane], memory: 2G, cpus: 2 }\napps:\n  shop:\n    folder: ./año\n',
    meaning: ['shop', { shop: { folder: './año' } }],
    async read(file) {
      const { name, apps } = await loadInventory(file, { cwd: '/', builtinFolder: '/', roleVars: {} })
      return [name, apps]
    },
  },
  manifest: {
    name: 'web.yaml',
    text: 'apiVersion: v1\n# Configuración\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  motd: |\n    Año\n---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: b\ndata:\n  mode: fast\n',
    meaning: [{ motd: 'Año\n' }, { mode: 'fast' }],
    read: readConfigMaps,
  },
  'JSON manifest': {
    name: 'web.json',
    text: '{\n  "apiVersion": "v1",\n  "kind": "ConfigMap",\n  "metadata": { "name": "a" },\n  "data": { "title": "Año" }\n}\n',
    meaning: [{ title: 'Año' }],
    read: readConfigMaps,
  },
  Dockerfile: {
    name: 'Dockerfile',
    text: 'FROM debian:13-slim\n# Aplicación\nCOPY start.sh \\\n  data.txt /app/\n',
    meaning: [['debian:13-slim'], ['start.sh', 'data.txt']],
    read(dockerfile) {
      const { bases, sources } = readBuild({ name: 'web', folder: dirname(dockerfile), dockerfile }, 'linux/amd64')
      return [bases.map(({ written }) => written), sources]
    },
  },
  'ignore file': {
    name: '.dockerignore',
    text: '.env\n# Claves\ncontraseñas/\n*.pem\n',
    meaning: ['app.py'],
    read(file) {
      const folder = dirname(file)
      writeFiles(folder, { '.env': '', 'app.py': '', 'contraseñas/db': '', 'id.pem': '' })
      return listContext({ folder, dockerfile: join(folder, 'Dockerfile') })
    },
  },
  'env file': {
    name: '.env',
    text: 'USER=ana\n# Configuración\nTITLE="Año nuevo"\nPORT=8080\n',
    meaning: { USER: 'ana', TITLE: 'Año nuevo', PORT: '8080' },
    read: file => readEnvFile(file),
  },
  'Compose file': {
    name: 'compose.yaml',
    text: 'services:\n  # Aplicación\n  web:\n    image: nginx\n    environment:\n      TITLE: Año\n',
    meaning: [['nginx', { TITLE: 'Año' }]],
    read: async file =>
      Object.values((await readCompose([file])).services).map(({ image, environment }) => [image, environment]),
  },
  rubric: {
    name: 'rubric.yaml',
    text: 'name: shop\n# Práctica 2\nchecks:\n  - id: web\n    points: 1.5\n    get: deployment/web\n    hint: Créalo.\n',
    meaning: [['web', 1.5, 'Créalo.']],
    read: async file => (await loadRubric(file)).checks.map(({ id, points, hint }) => [id, points, hint]),
  },
  roster: {
    name: 'class.csv',
    text: 'Nombre,Apellidos,Dirección de correo\nAna,García López,ana@example.org\nLuis,Muñoz,luis@example.org\n',
    meaning: [
      ['Ana', 'García López', 'ana@example.org'],
      ['Luis', 'Muñoz', 'luis@example.org'],
    ],
    read: async file => (await loadRoster(file)).rows.map(({ cells }) => cells),
  },
} satisfies Readonly<Record<string, FileKind>>
