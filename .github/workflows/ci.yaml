name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run

  platforms:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults:
      run: {shell: bash}
    steps:
      - uses: actions/checkout@v4
      - run: rustup update stable && rustup default stable
      - run: .ci/first-commands
        # On Windows, the README's commands are for WSL.
        if: runner.os != 'Windows'
      - run: cargo install --locked --path node --root installed
      - run: .ci/pay installed/bin

  list:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v4
      # `size` needs 40 GB of disk, and a runner promises 14.
      - id: list
        run: echo "checks=$(.ci/long --list | grep -vx size | jq --raw-input --null-input --compact-output '[inputs]')" >> "$GITHUB_OUTPUT"

  long:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list.outputs.checks) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - uses: mamba-org/setup-micromamba@v2
      - if: matrix.check == 'image'
        run: docker pull "$(sed -n 's/^FROM \(.*\) AS source$/\1/p' docker/Dockerfile)"
      - run: sudo --preserve-env env "PATH=$PATH" .ci/long ${{ matrix.check }}
