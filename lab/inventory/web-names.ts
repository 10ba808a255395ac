// The names under which `forward` serves the ingress to browsers on this machine.

export interface WebAccess {
  /** The ingress's domain. */
  readonly domain: string
  /** The port of `forward` for browsers. */
  readonly port: number
}

/** `http://shop.localhost:8800` for `shop.lab.test`. A host of another domain keeps its whole name. */
export function toBrowserUrl(host: string, { domain, port }: WebAccess): string {
  const [name] = host.split('.')
  return `http://${host === `${name}.${domain}` ? name : host}.localhost:${port}`
}

/** The reverse, for a Host header. Plain `localhost` reaches the rules without a host. */
export function toIngressHost(header: string, domain: string): string | undefined {
  const [match, name] = /^(?:([a-z0-9.-]+)\.)?localhost(?::\d+)?$/.exec(header) ?? []
  if (name === undefined) return match && 'localhost'
  return name.includes('.') ? name : `${name}.${domain}`
}

/** Replaces the addresses of the lab's domain in a system's hint. */
export const withBrowserUrls = (hint: string, web: WebAccess): string =>
  hint.replaceAll(/https:\/\/([a-z0-9.-]*[a-z0-9])/g, (url, host: string) =>
    host.endsWith(`.${web.domain}`) ? toBrowserUrl(host, web) : url,
  )
