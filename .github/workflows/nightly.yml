# All of `./test --full`, in parts that each end within a job's six hours.
name: nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  debian-13:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24]
    uses: ./.github/workflows/lab.yml
    with:
      arguments: --full
      shard: ${{ matrix.shard }}/${{ strategy.job-total }}

  rdkafka:
    uses: ./.github/workflows/lab.yml
    with:
      arguments: --rdkafka

  debian-12:
    uses: ./.github/workflows/lab.yml
    with:
      arguments: --lab
      release: bookworm
