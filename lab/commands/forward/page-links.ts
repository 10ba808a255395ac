// Translates a site's absolute URLs into those of the proxy.

export interface Site {
  /** In the browser: `http://shop.localhost:8800`. */
  readonly origin: string
  /** At the ingress: `shop.lab.test`. */
  readonly host: string
}

/** Longest first. JSON may escape the slashes. */
const spellingsOf = (host: string): readonly string[] =>
  [`https://${host}:443`, `http://${host}:80`, `https://${host}`, `http://${host}`].flatMap(url => [
    url,
    url.replaceAll('/', '\\/'),
  ])

const urlPattern = (host: string): string =>
  `(?:${spellingsOf(host).join('|').replaceAll(/[.\\]/g, '\\$&')})(?![\\w.-]|:\\d)`

export const localizeLinks = (text: string, { host, origin }: Site): string =>
  text.replaceAll(new RegExp(urlPattern(host), 'gi'), origin)

/** Just enough of HTML's tokenizer to find what a form submits: for each state, the tokens that lead to another. */
const transitions = {
  markup: {
    '<!--': 'comment',
    '<script': 'script',
    '<textarea': 'textarea',
    '<select': 'select',
    '<input': 'field',
    '<button': 'field',
    '<option': 'field',
  },
  comment: { '-->': 'markup' },
  script: { '</script': 'markup' },
  textarea: { '</textarea': 'markup' },
  select: { '</select': 'markup' },
  field: { value: 'value', '"': '"attribute"', "'": "'attribute'", '>': 'markup' },
  '"attribute"': { '"': 'field' },
  "'attribute'": { "'": 'field' },
  value: { '"': '"value"', "'": "'value'", '>': 'markup' },
  '"value"': { '"': 'field' },
  "'value'": { "'": 'field' },
} as const

type State = keyof typeof transitions

/** The application would store a translated URL that a form sends back. */
const formContents: readonly State[] = ['textarea', 'select', 'value', '"value"', "'value'"]

/** Translates an HTML page as it arrives. Latin-1 keeps every byte, whatever the page's encoding. */
export async function* localizePage(page: AsyncIterable<Buffer>, site: Site): AsyncGenerator<Buffer> {
  const url = urlPattern(site.host)
  // Another port may follow.
  const spellings = spellingsOf(site.host).map(spelling => `${spelling}:`)
  let state: State = 'markup'
  let pending = ''

  /** Takes the pending text, except for an end that the next chunk may turn into a token or a URL. */
  function translate(isLast: boolean): Buffer {
    let done = ''
    while (true) {
      const next: Readonly<Record<string, State>> = transitions[state]
      const tokens = Object.keys(next)
      const match = new RegExp(`${tokens.join('|')}|(${url})`, 'i').exec(pending)
      const mayGrow = match?.[1] && !isLast && isUnfinished(pending.slice(match.index), spellings)
      if (!match || mayGrow) {
        const end = isLast ? pending.length : findUnfinishedEnd(pending, [...tokens, ...spellings])
        done += pending.slice(0, end)
        pending = pending.slice(end)
        return Buffer.from(done, 'latin1')
      }
      const [found, link] = match
      done += pending.slice(0, match.index) + (link && !formContents.includes(state) ? site.origin : found)
      pending = pending.slice(match.index + found.length)
      state = next[found.toLowerCase()] ?? state
    }
  }

  for await (const chunk of page) {
    pending += chunk.toString('latin1')
    yield translate(false)
  }
  yield translate(true)
}

const isUnfinished = (text: string, words: readonly string[]): boolean =>
  words.some(word => text.length <= word.length && word.startsWith(text.toLowerCase()))

function findUnfinishedEnd(text: string, words: readonly string[]): number {
  let start = Math.max(0, text.length - Math.max(...words.map(({ length }) => length)))
  while (!isUnfinished(text.slice(start), words)) start++
  return start
}
