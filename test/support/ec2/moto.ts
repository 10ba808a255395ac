import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { pythonEnvironment } from '../../../engine/play/testing/python.ts'
import { stopChild } from '../../../engine/process/testing/children.ts'
import { until } from '../until.ts'
import { images } from './images.ts'

/** Only the dependencies that moto needs for EC2. */
const packages = ['moto[ec2]==5.2.7', 'flask==3.1.3', 'flask-cors==6.1.0']
const startLimitSeconds = 90

/** One request at a time: moto's own server has threads, and its state has no locks. */
const serve = `import sys
from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import run_simple
run_simple('127.0.0.1', int(sys.argv[1]), DomainDispatcherApplication(create_backend_app))`

export interface Moto {
  readonly url: string
  /** Empties the account. */
  reset(): Promise<void>
  stop(): Promise<void>
}

/** Starts moto, a simulation of EC2, on a port of this machine. Installed once, from PyPI. */
export async function startMoto(): Promise<Moto> {
  const python = join(await pythonEnvironment({ name: 'moto', packages }), 'bin', 'python3')
  const port = await findFreePort()
  const folder = await mkdtemp(join(tmpdir(), 'andamio-moto-'))
  await writeFile(join(folder, 'images.json'), JSON.stringify(images))
  const env = { ...process.env, MOTO_AMIS_PATH: join(folder, 'images.json') }
  const stdio = ['ignore', 'ignore', 'ignore'] as const
  // The server is killed with this process, however that ends.
  const words = ['--pdeathsig', 'KILL', '--', python, '-c', serve, String(port)]
  const server = spawn('setpriv', words, { env, stdio: [...stdio] })
  const url = `http://127.0.0.1:${port}`
  const stop = async () => {
    await stopChild(server)
    await rm(folder, { recursive: true, force: true })
  }
  try {
    await untilItAnswers(url, server)
  } catch (error) {
    await stop()
    throw error
  }
  return {
    url,
    stop,
    reset: async () => {
      const answer = await fetch(`${url}/moto-api/reset`, { method: 'POST' })
      if (!answer.ok) throw new Error(`moto did not reset: ${answer.status}`)
    },
  }
}

function untilItAnswers(url: string, server: ChildProcess): Promise<void> {
  return until('moto answers', startLimitSeconds, async () => {
    if (server.exitCode !== null) throw new Error(`moto ended with status ${server.exitCode}`)
    const response = await fetch(`${url}/moto-api/`).catch(() => undefined)
    return response?.ok ?? false
  })
}
