name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 'ci' || 'test:all' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # the suite `upgrade` takes an earlier release from the history
          fetch-depth: 0
      # the oldest Node that the README allows; npm ci installs the one that the tests run on
      - uses: actions/setup-node@v4
        with:
          node-version: 20
          cache: npm
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache-dependency-path: test/**/go.sum
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 17
          cache: maven
      # installs RabbitMQ 4.2 and Kubernetes
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: ~/.cache/robustmq
          key: servers-${{ github.event_name }}-${{ hashFiles('tools/install/*.sh', '**/*pom.xml') }}
          restore-keys: servers-
      # as root: the suite `three-hosts` creates network namespaces
      - if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: sudo --preserve-env env "PATH=$PATH" .ci/run
        timeout-minutes: 90
      # as root: some suites mount file systems and create network namespaces
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: |
          npm ci
          sudo --preserve-env env "PATH=$PATH" npm run test:all
      # the actions that save caches and logs do not run as root
      - if: always()
        run: sudo chown -R --from=root "$USER" "$HOME"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: .cache/logs
          include-hidden-files: true
