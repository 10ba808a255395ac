import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { localizePage } from './page-links.ts'

const site = { origin: 'http://shop.localhost:8800', host: 'shop.lab.test' }
const localize = (chunks: readonly Buffer[]): Promise<string> => text(localizePage(Readable.from(chunks), site))

// LINK and KEPT both stand for the site's URL.
test.each([
  '<a href="LINK/año">LINK</a> LINK',
  'KEPT.example KEPTh KEPT:8443 KEPT:4430 LINK: https://shop-lab.test',
  '<form action=LINK><TEXTAREA><a href="KEPT"></a></textarea>LINK',
  `<input data-action="a->b" value = "it's > KEPT" formaction="LINK"><input value='KEPT'><input value=KEPT>LINK`,
  `<button name="value" onclick="go('LINK')" value="KEPT">LINK</button>`,
  '<select><option>KEPT</select><datalist><option value="KEPT"></datalist>LINK',
  '<!-- <textarea> -->LINK<script>add("<textarea>", "LINK")</script>LINK <textar',
])('translates links and no form contents, wherever a chunk ends: %s', async template => {
  for (const url of ['https://shop.lab.test', 'http:\\/\\/shop.lab.test', 'https://shop.lab.test:443']) {
    const kept = template.replaceAll('KEPT', url)
    const page = Buffer.from(kept.replaceAll('LINK', url))
    const halves = [...page.keys()].map(at => [page.subarray(0, at), page.subarray(at)])
    const results = await Promise.all([...halves, [...page].map(byte => Buffer.of(byte))].map(localize))
    expect([...new Set(results)]).toEqual([kept.replaceAll('LINK', site.origin)])
  }
})
