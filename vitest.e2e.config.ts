import { defineConfig } from 'vitest/config'

// End-to-end tests: `npm run e2e -- NAME`. They share the machine's CPUs and its one lab, so files run one at a time.
export default defineConfig({
  test: {
    include: ['test/*/*.e2e.ts'],
    fileParallelism: false,
    disableConsoleIntercept: true,
    // See vitest.config.ts.
    server: { deps: { external: [/\?plays$/] } },
    reporters: ['verbose', 'junit'],
    outputFile: { junit: 'reports/e2e.xml' },
    runner: 'engine/testing/runner.ts',
    setupFiles: ['test/support/setup.ts', 'engine/testing/restore.ts'],
    testTimeout: 15 * 60_000,
    hookTimeout: 15 * 60_000,
    expect: { poll: { timeout: 60_000, interval: 250 } },
    env: { AWS_EC2_METADATA_DISABLED: 'true', ANDAMIO_NO_REGISTRY_CHECK: '1', ANDAMIO_DOWNLOADS: 'off' },
  },
})
