import { defineConfig } from 'vitest/config'

export const testedFolders =
  'engine kube lab mirror providers roles systems playbooks scripts images bench course'.split(' ')

// Unit and integration tests only: `*.test.ts` beside what they test. End-to-end tests live in test/ and are run by
// `npm run e2e -- NAME`, because they boot hosts and take minutes.
export default defineConfig({
  test: {
    include: testedFolders.map(folder => `${folder}/**/*.test.ts`),
    // Only meant to catch hangs: on a machine that is busy with labs, programs take ten times as long to start.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 30_000 } },
    // One process for many files; vitest.setup.ts keeps them apart.
    isolate: false,
    // Vite would drop this query from `import.meta.url`, and up.mjs would run as a program.
    server: { deps: { external: [/\?plays$/] } },
    runner: 'engine/testing/runner.ts',
    setupFiles: ['vitest.setup.ts', 'engine/testing/restore.ts'],
    // Tests mostly wait for child processes, so it takes more workers than CPUs to keep the CPUs busy.
    maxWorkers: 6,
  },
})
