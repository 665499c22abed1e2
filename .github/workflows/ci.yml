name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      # .ci/run installs promtool only as root. The runner already has a browser.
      - name: Install promtool
        run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends prometheus
      - run: .ci/run

  # The starters and the real disk on each system: see "Windows and macOS" in docs/contributing/tests.md.
  systems:
    runs-on: ${{ matrix.system }}-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu, windows, macos]
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: npx vitest run --project=fast --project=faults storage/contract storage/rocks-database storage/windows rows/row-store
      - run: node --import tsx test/rigs/stacks/windows/projects.mjs "${{ runner.temp }}/starters"
      - run: node test/rigs/stacks/windows/journey.mjs "${{ runner.temp }}/starters"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.system }}
          path: ${{ runner.temp }}/starters/files
          if-no-files-found: error

  equal-files:
    needs: systems
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/download-artifact@v8
      - run: diff -r ubuntu windows && diff -r ubuntu macos

  release-test:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - run: npm run drill -- release
