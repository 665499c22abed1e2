# The parts of `npm run test:long`, side by side.
name: Long tests

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part: [tagged, mutations, seeds, soaks, drills, stacks, parity, site, release]
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.part == 'stacks' || matrix.part == 'parity'
      - uses: actions/setup-python@v6
        if: matrix.part == 'stacks'
        with:
          python-version: '3.15'
      - uses: actions/setup-go@v6
        if: matrix.part == 'stacks'
        with:
          go-version: '1.27'
      - uses: actions/setup-java@v5
        if: matrix.part == 'stacks'
        with:
          distribution: temurin
          java-version: 25
      - name: Install promtool
        run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends prometheus
      - name: Install Wine
        if: matrix.part == 'stacks'
        run: sudo apt-get install -y -qq --no-install-recommends wine wine64
      - name: Allow the user namespaces of the drills
        if: matrix.part == 'drills'
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: npm run test:long -- --full ${{ matrix.part }}
