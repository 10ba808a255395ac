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
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      # A cancelled job is killed before it can remove its hosts, so they also expire by themselves.
      - run: yq '.ec2.hours = 2' inventory/ec2.yaml >ec2.yaml
      - run: npx andamio smoke --inventory ./ec2.yaml --yes --out smoke.md
        env:
          AWS_ACCESS_KEY_ID: ${{ secrets.AWS_ACCESS_KEY_ID }}
          AWS_SECRET_ACCESS_KEY: ${{ secrets.AWS_SECRET_ACCESS_KEY }}
          AWS_SESSION_TOKEN: ${{ secrets.AWS_SESSION_TOKEN }}
      - if: always()
        run: cat smoke.md >>"$GITHUB_STEP_SUMMARY"
