name: CI
on:
  push:
    branches: [main]
  pull_request:
  # Every night, and on request, the soak tests run instead of .ci/run.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  # A push must not cancel the soak tests.
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: Everything holds (${{ matrix.runner }})
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ${{ matrix.runner }}
    # .ci/run takes up to 30 minutes on two cores. The rest is for the steps before it, and for a slow runner.
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    container:
      # scripts/test-programs.mjs names packages of Debian. Ubuntu 24.04 has the AWS command line and Chromium only as snaps.
      # 20.19.0 is the oldest Node that keyferry supports. The shard current-node fetches a current one from conda-forge.
      image: node:20.19.0-bookworm
      # The tests keep their files in /dev/shm and load modules from there. Docker's own is too small and forbids that.
      # --init collects the children of killed processes.
      options: --init --tmpfs /dev/shm:rw,exec,size=8g
    steps:
      # The actions are named by major tag. The jobs have no secrets, and can only read the repository.
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      - name: Install the programs for the tests as root
        run: npm ci && npm run programs && chown -R node:node .
      - name: Run all checks without root
        run: runuser -u node -- bash .ci/run

  soak:
    name: The soak tests pass (${{ matrix.shard }})
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        shard:
          [
            laws-1,
            laws-2,
            laws-3,
            laws-4,
            names,
            sequences,
            crashes,
            recovery,
            computers,
            services,
            files,
            integration,
            release,
            cli-1,
            cli-2,
            gate,
            others,
            current-node,
            fleet,
          ]
    container:
      image: node:20.19.0-bookworm
      options: --init --tmpfs /dev/shm:rw,exec,size=8g
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      - name: Install the programs for the tests as root
        run: npm ci && npm run pretest:soak && chown -R node:node .
      - name: Run the soak tests without root
        run: |
          runuser -u node -- bash -euo pipefail -c '
            work=$(mktemp -d)
            source .ci/require-program.sh
            require_program vault vault
            npm run test:soak -- --shard ${{ matrix.shard }}
          '

  night:
    name: A new search finds nothing
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: node:20.19.0-bookworm
      options: --init --tmpfs /dev/shm:rw,exec,size=8g
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      - name: Install the programs for the tests as root
        run: npm ci && npm run programs && chown -R node:node .
      - name: Search with a new seed without root
        run: |
          runuser -u node -- bash -euo pipefail -c '
            work=$(mktemp -d)
            source .ci/require-program.sh
            require_program vault vault
            npm run test:night
          '

  modules:
    name: Keys move between all packaged modules
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: node:20.19.0-bookworm
      # openCryptoki keeps its token at fixed places, so its test mounts empty folders there. That needs root and these rights.
      # The test of OpenDNSSEC runs here, because it mounts a folder for the socket of its signer.
      options: --init --tmpfs /dev/shm:rw,exec,size=8g --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      # The checkout belongs to another account, and a shard asks git for its commit.
      - run: git config --global --add safe.directory "$PWD"
      - run: npm ci && npm run test:soak -- --shard modules
