// @ts-check
// Plain JavaScript, because `--help` names manuals, too.
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'

const folder = fileURLToPath(new URL('../../docs', import.meta.url))

/**
 * Replaces `docs/errors.md` in a text by its path from the user's folder: in a project with andamio as a package,
 * `node_modules/andamio/docs/errors.md`.
 * @param {string} text
 */
export const resolveDocPaths = text => text.replace(/(?<![\w/.-])docs\/(?=[\w/-]+\.md\b)/g, `${relative('', folder)}/`)
