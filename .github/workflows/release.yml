# Publishes a tag of `npm run release` to npmjs. It starts only by hand: see "Releases" in CONTRIBUTING.md.
name: Release

on: workflow_dispatch

concurrency: release

permissions:
  contents: read
  # For provenance.
  id-token: write

jobs:
  publish:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    environment: npm
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          registry-url: https://registry.npmjs.org
      # In its own step, so that install scripts and tests do not receive the token.
      - run: npm run test:all
      - run: npm run release -- "${GITHUB_REF_NAME#v}" --skip-tests --publish-to https://registry.npmjs.org
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
