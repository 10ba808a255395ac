import { Document, Scalar, visit } from 'yaml'

/** Line breaks in YAML 1.1, and ordinary characters in 1.2. */
const oldLineBreaks = /[\u0085\u2028\u2029]/g

/** YAML that kubectl reads back as it is. It takes `on` and `no` as YAML 1.1 does, and numbers such as 0o17 as 1.2 does. */
export function formatYaml(value: unknown): string {
  const document = new Document(value, { version: '1.1', compat: 'core', aliasDuplicateObjects: false })
  visit(document, {
    Scalar(_, node) {
      if (String(node.value).search(oldLineBreaks) >= 0) node.type = Scalar.QUOTE_DOUBLE
    },
  })
  return document
    .toString({ lineWidth: 0 })
    .replace(oldLineBreaks, character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
