// `npm run test:fast`: the test files that import no helper for processes, servers, files or whole runs.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineConfig } from 'vitest/config'
import all, { testedFolders } from './vitest.config.ts'

const slowImport = /from '(node:(child_process|net|https?|tls|fs)|.*(testing\/|-fixture|process\/run))/

const include = testedFolders
  .flatMap(folder => readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(name => join(folder, name)))
  .filter(file => file.endsWith('.test.ts') && !slowImport.test(readFileSync(file, 'utf8')))

// These tests compute instead of waiting, so more workers than CPUs would not help.
export default defineConfig({ test: { ...all.test, include, maxWorkers: '100%' } })
