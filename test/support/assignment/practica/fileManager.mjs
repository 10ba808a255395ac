// A stand-in for a course's three compiled programs, with their habits: a connection without data ends a server, any
// four bytes are taken for a length, names are not resolved, a server registers once and exits if that fails, and the broker
// hands out the first address that was registered.
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer, isIPv4 } from 'node:net'
import { buffer } from 'node:stream/consumers'

const [program, brokerIp = '', brokerPort = '', ...args] = process.argv.slice(2)

/** @param {unknown} message */
function encode(message) {
  const body = Buffer.from(JSON.stringify(message))
  const length = Buffer.alloc(4)
  length.writeUInt32LE(body.length)
  return Buffer.concat([length, body])
}

/** @param {Buffer} data */
function decode(data) {
  if (data.length < 4 || data.readUInt32LE() !== data.length - 4) process.exit(139)
  return JSON.parse(data.subarray(4).toString())
}

/**
 * @param {string} host
 * @param {string} port
 * @param {readonly string[]} message
 */
async function call(host, port, message) {
  if (!isIPv4(host)) throw new Error(`${host} is no IP address`)
  const socket = connect({ host, port: Number(port), timeout: 10_000 })
  socket.on('timeout', () => socket.destroy(new Error('timeout')))
  await once(socket, 'connect')
  return JSON.parse((await buffer(socket.end(encode(message)))).toString())
}

/**
 * @param {number} port
 * @param {(message: string[]) => unknown} answer
 */
function serve(port, answer) {
  createServer({ allowHalfOpen: true }, socket => {
    socket.once('end', () => socket.bytesRead === 0 && process.exit(139))
    socket.once('data', data => socket.end(JSON.stringify(answer(decode(Buffer.from(data))) ?? null)))
  }).listen(port)
}

function runBroker() {
  /** @type {string[]} */
  let server = []
  serve(32002, ([command, ...address]) => {
    if (command === 'register' && server.length === 0) server = address
    return server
  })
}

async function runServer() {
  await call(brokerIp, brokerPort, ['register', ...args])
  serve(32001, ([command, name, text = '']) => {
    if (command === 'upload') return writeFileSync(`FileManagerDir/${name}`, text)
    return command === 'download'
      ? readFileSync(`FileManagerDir/${name}`, 'utf8')
      : readdirSync('FileManagerDir').join('\n')
  })
}

async function runClient() {
  const [host, port] = await call(brokerIp, brokerPort, ['find'])
  const [command = '', name = ''] = args
  const answer = await call(host, port, [command, name, command === 'upload' ? readFileSync(name, 'utf8') : ''])
  console.log(answer?.trimEnd() ?? `Uploaded ${name} to ${host}:${port}`)
}

process.on('SIGTERM', () => process.exit())
await (program === 'broker' ? runBroker() : program === 'server' ? runServer() : runClient())
