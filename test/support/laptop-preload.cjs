// Loaded into every Node process of the simulated laptop (laptop.ts): makes Node report the platform in LAPTOP_PLATFORM,
// and appends the name of every program that it starts to the file LAPTOP_PROGRAMS.
const childProcess = require('node:child_process')
const { appendFileSync } = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')

const { LAPTOP_PLATFORM = '', LAPTOP_PROGRAMS = '' } = process.env
const [platform, arch] = LAPTOP_PLATFORM.split('/')
Object.defineProperties(process, { platform: { value: platform }, arch: { value: arch } })

/**
 * @param {object} owner
 * @param {string} method takes the program, or options with it as `file`
 */
function logCalls(owner, method) {
  const logged = new Proxy(Reflect.get(owner, method), {
    apply(original, self, args) {
      appendFileSync(LAPTOP_PROGRAMS, `${args[0].file ?? args[0]}\n`)
      return Reflect.apply(original, self, args)
    },
  })
  Reflect.set(owner, method, logged)
}

logCalls(childProcess.ChildProcess.prototype, 'spawn')
for (const method of ['spawnSync', 'execFileSync', 'execSync']) logCalls(childProcess, method)
syncBuiltinESMExports()
