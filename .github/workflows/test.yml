name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: rustup update stable
      - uses: Swatinem/rust-cache@v2
      - run: scripts/lint
      - run: ./test
      - run: ./test --rdkafka

  lab:
    uses: ./.github/workflows/lab.yml
    with:
      arguments: --lab
