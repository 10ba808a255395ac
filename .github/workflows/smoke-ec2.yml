# Costs money, so it runs only by hand. The environment `ec2` has the keys.
name: smoke-ec2

on: workflow_dispatch

permissions:
  contents: read

concurrency: smoke-ec2

jobs:
  smoke:
    runs-on: ubuntu-24.04
    environment: ec2
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      # If the runner itself is lost, the hosts expire. That leaves the disks of stopped hosts, and the storage host's.
      - run: yq '.ec2.hours = 2' inventory/ec2.yaml >ec2.yaml
      # A cancellation signals only the step's first process.
      - run: exec node playbooks/lib/cli.mjs smoke --inventory ./ec2.yaml --yes --out smoke.md
        timeout-minutes: 90
        env:
          AWS_ACCESS_KEY_ID: ${{ secrets.AWS_ACCESS_KEY_ID }}
          AWS_SECRET_ACCESS_KEY: ${{ secrets.AWS_SECRET_ACCESS_KEY }}
          AWS_SESSION_TOKEN: ${{ secrets.AWS_SESSION_TOKEN }}
      # A cancelled step is killed after 10 s, and this one gets 5 minutes. A stage that has survived may still hold the lab.
      - name: Remove what is left
        if: always()
        timeout-minutes: 15
        run: |
          for inventory in ./.smoke-*.yaml; do
            while [ -e "$inventory" ] && ! node playbooks/lib/cli.mjs down --inventory "$inventory" --yes; do sleep 10; done
          done
        env:
          AWS_ACCESS_KEY_ID: ${{ secrets.AWS_ACCESS_KEY_ID }}
          AWS_SECRET_ACCESS_KEY: ${{ secrets.AWS_SECRET_ACCESS_KEY }}
          AWS_SESSION_TOKEN: ${{ secrets.AWS_SESSION_TOKEN }}
      - if: always()
        run: cat smoke.md >>"$GITHUB_STEP_SUMMARY"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: diagnose
          path: andamio-*-diagnose.tar.gz
          retention-days: 7
