name: smoke

on:
  schedule:
    - cron: '17 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  smoke:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, inventory: docker }
          - { runner: ubuntu-24.04-arm, inventory: docker }
          - { runner: ubuntu-24.04, inventory: local }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - if: matrix.inventory == 'docker'
        run: npx andamio smoke --inventory docker --yes --out smoke.md
      # As root, up installs the packages that it needs. The disks need the room of the runner's SDKs.
      - if: matrix.inventory == 'local'
        run: |
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet
          sudo env "PATH=$PATH" node playbooks/lib/cli.mjs smoke --inventory local --yes --out smoke.md
      - if: always()
        run: cat smoke.md >>"$GITHUB_STEP_SUMMARY"
      - if: failure()
        run: sudo find . -maxdepth 1 -name 'andamio-*-diagnose.tar.gz' -exec chown "$USER" {} +
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: diagnose-${{ matrix.inventory }}-${{ matrix.runner }}
          path: andamio-*-diagnose.tar.gz
          retention-days: 7
