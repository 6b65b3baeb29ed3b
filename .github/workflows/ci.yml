name: CI

on:
  push:
    branches: [main]
    tags: ['v*']
  pull_request:
  schedule:
    - cron: '17 4 * * 1' # vulnerabilities are also found in code that has not changed
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # .ci/run installs Debian 12 packages, and needs root for mounts and network namespaces.
    container:
      image: golang:1.26-bookworm
      # The tests need an init to reap killed servers, the loop devices that the kernel adds
      # later, shared memory for Chromium, and a /tmp that is not an overlay.
      options: --privileged --init --volume /dev:/dev --volume /tmp
    env:
      APIDIFF_REQUIRED: '1'
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # make check and make round-trip need released commits
          persist-credentials: false
      # The workspace belongs to the runner's user, not to root.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: make govulncheck
