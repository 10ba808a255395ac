import ssh2 from 'ssh2'
import { loginEndMarker } from '../../engine/connection/ssh-channel.ts'
import { bindPort } from '../../engine/connection/testing/port.ts'

/** Result of a command. */
export interface CommandResult {
  readonly status: number
  readonly stdout: string
  readonly stderr: string
}

export interface SshServerOptions {
  /** Private key in OpenSSH's format. */
  readonly hostKey: string
  /** The only public key that may log in, as a line of authorized_keys; its signature is verified. */
  readonly userKey: string
  answer(command: string, stdin: string): CommandResult | Promise<CommandResult>
}

/** Starts a server for one host on a free port of loopback; returns the port and a function that stops it. */
export async function startSshServer({ hostKey, userKey, answer }: SshServerOptions) {
  const key = ssh2.utils.parseKey(userKey)
  if (key instanceof Error) throw key
  const server = new ssh2.Server({ hostKeys: [hostKey] }, client => {
    client.on('error', () => undefined)
    client.on('authentication', context => {
      if (context.method !== 'publickey' || !context.key.data.equals(key.getPublicSSH()))
        return context.reject(['publickey'])
      // Without a signature, the client only asks whether the key is accepted.
      if (!context.signature || !context.blob) return context.accept()
      return key.verify(context.blob, context.signature, context.hashAlgo) === true
        ? context.accept()
        : context.reject()
    })
    client.on('session', accept => {
      accept().on('exec', (acceptExec, _reject, { command }) => void perform(acceptExec(), command))
    })
  })
  const perform = async (channel: ssh2.ServerChannel, line: string): Promise<void> => {
    channel.on('error', () => undefined)
    const command = line.replace(`echo ${loginEndMarker}; exec `, '')
    const { status, stdout, stderr } = await answer(command, await inputOf(channel))
    channel.stderr.write(stderr)
    channel.write(`${loginEndMarker}\n`)
    channel.write(stdout)
    channel.exit(status)
    channel.end()
  }
  return { port: await bindPort(server), close: () => server.close() }
}

/** Reads events instead of iterating, because an iterator closes the channel at its end. */
function inputOf(channel: ssh2.ServerChannel): Promise<string> {
  return new Promise(resolve => {
    const pieces: Buffer[] = []
    channel.on('data', (piece: Buffer) => pieces.push(piece))
    channel.on('end', () => resolve(Buffer.concat(pieces).toString()))
  })
}
