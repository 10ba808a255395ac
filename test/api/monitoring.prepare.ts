import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { goProgram } from '../../kube/images/go-program.ts'

const folder = mkdtempSync(join(tmpdir(), 'andamio-monitoring-'))
process.env.ANDAMIO_PROGRAMS = folder
process.once('exit', () => rmSync(folder, { recursive: true }))
const platform = `linux/${process.arch === 'x64' ? 'amd64' : process.arch}`
for (const name of ['page', 'control-plane-exporter'])
  await goProgram.build({ name, folder: join(import.meta.dirname, '../../images/monitoring', name), platform }, folder)
