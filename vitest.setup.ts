import { afterAll, expect, vi } from 'vitest'
import { leaveTerminalLab } from './kube/terminal.ts'

// Test files share processes, because starting a process takes longer than running most files. Resetting the modules
// keeps module state, such as revealed secrets and cached reads, from leaking between files.
vi.resetModules()

// No test reaches the lab that `andamio env` has given this terminal.
leaveTerminalLab()

// No test asks a metadata address for credentials or for defaults, wherever it runs: AWS's client does so by itself.
process.env.AWS_EC2_METADATA_DISABLED = 'true'
for (const name of [
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_DEFAULTS_MODE',
])
  delete process.env[name]

// No test reaches a container engine of this machine: a plain `up` without root asks Docker, and so does the search for an
// image builder. A context or a connection would override the addresses.
process.env.DOCKER_HOST = process.env.CONTAINER_HOST = 'unix:///dev/null/no-engine-in-tests'
delete process.env.DOCKER_CONTEXT
delete process.env.CONTAINER_CONNECTION

// No plan asks a public registry for an app's images. Tests of that check unset this, and serve the registry themselves.
process.env.ANDAMIO_NO_REGISTRY_CHECK = '1'

// Nor does a test ask for a released program, unless it serves the release itself.
process.env.ANDAMIO_DOWNLOADS = 'off'

// Tests behave alike with and without KVM.
process.env.ANDAMIO_ACCELERATOR = 'none'

// In a new home folder, `go` starts a daemon for its telemetry, which still writes while a test removes that folder. With
// this value it starts none (golang.org/x/telemetry, start.go).
process.env.GO_TELEMETRY_CHILD = '2'

/** Other process state that one test file could leak into the next. */
const processState = () => ({ ...process.env, cwd: process.cwd(), umask: process.umask() })

const before = processState()
const { PATH } = process.env
afterAll(() => {
  // `needs` has added the folders of the programs that this file declares.
  if (process.env.ANDAMIO_HIDDEN_PATH) process.env.PATH = PATH
  expect(processState(), 'this file did not restore the environment, cwd or umask').toEqual(before)
})
