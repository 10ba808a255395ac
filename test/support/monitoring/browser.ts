import { type ChildProcess, spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import type { Readable, Writable } from 'node:stream'

/** One tab of a headless Chromium, driven by the DevTools protocol over a pipe. */
export class Browser {
  /** Uncaught exceptions of the page. */
  readonly errors: string[] = []
  readonly #process: ChildProcess
  readonly #responses = new EventEmitter()
  #lastId = 0
  #sessionId: string | undefined

  private constructor(profile: string) {
    const flags = ['--headless', '--no-sandbox', '--no-proxy-server', '--disable-gpu', '--hide-scrollbars']
    const offline = ['--disable-background-networking', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1']
    this.#process = spawn('chromium', [...flags, ...offline, '--remote-debugging-pipe', `--user-data-dir=${profile}`], {
      stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'],
    })
    let rest = ''
    ;(this.#process.stdio[4] as Readable).setEncoding('utf8').on('data', (chunk: string) => {
      const messages = (rest + chunk).split('\0')
      rest = messages.pop() ?? ''
      for (const message of messages.map(text => JSON.parse(text))) {
        if (message.method === 'Runtime.exceptionThrown') this.errors.push(JSON.stringify(message.params))
        this.#responses.emit(String(message.id), message)
      }
    })
  }

  static async start(profile: string): Promise<Browser> {
    const browser = new Browser(profile)
    const { targetId } = await browser.send('Target.createTarget', { url: 'about:blank' })
    browser.#sessionId = (await browser.send('Target.attachToTarget', { targetId, flatten: true })).sessionId
    await browser.send('Runtime.enable')
    return browser
  }

  async send(method: string, params: object = {}) {
    const id = ++this.#lastId
    const response = once(this.#responses, String(id), { signal: AbortSignal.timeout(180_000) })
    ;(this.#process.stdio[3] as Writable).write(
      `${JSON.stringify({ id, method, params, sessionId: this.#sessionId })}\0`,
    )
    const [{ result, error }] = await response
    if (error) throw new Error(`${method}: ${error.message}`)
    return result
  }

  async evaluate(expression: string): Promise<unknown> {
    const { result, exceptionDetails } = await this.send('Runtime.evaluate', { expression, returnByValue: true })
    if (exceptionDetails) throw new Error(`${expression}: ${result.description}`)
    return result.value
  }

  /** The text that a user sees in the element; empty if it is hidden or missing. */
  async textOf(selector: string): Promise<string> {
    const find = `[...document.querySelectorAll(${JSON.stringify(selector)})].find(each => each.checkVisibility())`
    return String(await this.evaluate(`${find}?.innerText ?? ''`))
  }

  async screenshot(file: string, width: number, scheme: 'light' | 'dark' = 'light'): Promise<void> {
    const resize = (height: unknown) =>
      this.send('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: 1, mobile: false })
    await this.send('Emulation.setEmulatedMedia', { features: [{ name: 'prefers-color-scheme', value: scheme }] })
    await resize(100)
    await resize(await this.evaluate('document.documentElement.scrollHeight'))
    await writeFile(file, (await this.send('Page.captureScreenshot')).data, 'base64')
  }

  stop(): void {
    this.#process.kill()
  }
}
