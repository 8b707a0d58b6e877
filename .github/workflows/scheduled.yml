# What takes too long for each commit: all rounds of all suites, new stories, and the time until writes resume.
name: scheduled

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      # The tests mount and make namespaces, and their orphans must be reaped.
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        part: [full, stories, simulator, resume]
    steps:
      - run: apt-get update -q && apt-get install -q -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v6
        with:
          # Earlier releases are built from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: bash .ci/install-tools
      - if: matrix.part == 'full'
        run: LITEFS_TEST_SEED=$GITHUB_RUN_NUMBER bash .ci/run --full
      - if: matrix.part != 'full'
        run: bash .ci/setup
      - if: matrix.part == 'stories'
        name: 500 stories that no earlier run has played
        timeout-minutes: 300
        run: |
          first=$((100000 + 500 * GITHUB_RUN_NUMBER))
          tests/stories/run --seeds "$first..$((first + 499))" --jobs 4 --shrink --keep build/failed
      - if: matrix.part == 'simulator'
        name: 2,000 seeds that no earlier run has played
        run: |
          first=$((100000 + 2000 * GITHUB_RUN_NUMBER))
          tests/sim/run --seeds "$first..$((first + 1999))" --keep build/failed
      - if: matrix.part == 'resume'
        name: Writes resume within five seconds
        run: meson test -C build --benchmark -v failover-resume --test-args="--keep $PWD/build/failed"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-${{ matrix.part }}
          path: |
            build/failed/
            build*/meson-logs/
