import { expect, test } from 'vitest'
import { stringify } from 'yaml'
import { needs } from '../../../../engine/testing/needs.ts'
import { unsavedAnnotation } from '../../read/filled-claims.ts'
import { writeProject } from '../../testing/project.ts'
import { findComposeFiles, readCompose } from './config.ts'
import { convertCompose } from './convert.ts'

test.runIf(needs('docker-compose'))(
  "a workload names the writable mounts of its build's source, and no other",
  async () => {
    const services = {
      web: { build: '.', volumes: ['.:/app', './uploads:/app/uploads', '/app/node_modules'] },
      reader: { build: '.', volumes: ['.:/app:ro'] },
    }
    const root = writeProject({
      'compose.yaml': stringify({ services }),
      Dockerfile: 'FROM node\nCOPY . /app\n',
      'index.js': '',
      'uploads/a.png': '',
    })
    const { objects } = convertCompose(await readCompose(findComposeFiles(root)), root)
    const marks = objects.flatMap(({ metadata: { name, annotations } }) =>
      annotations?.[unsavedAnnotation] ? `${name} ${annotations[unsavedAnnotation]}` : [],
    )
    expect(marks).toEqual(['web /app'])
  },
)
