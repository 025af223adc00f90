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
        names:
          - "check:: unit:: catalog:: cli:: hosts:: scenarios:: conformance:: module_cycles::"
          - "local::"
          - "lab::a lab::b lab::c"
          - "lab::d lab::e lab::f lab::g lab::h lab::i"
          - "lab::j lab::k lab::l lab::m"
          - "lab::p lab::r lab::u lab::w"
          - "lab::s"
    uses: ./.github/workflows/lab.yml
    with:
      arguments: --full ${{ matrix.names }}

  debian-12:
    uses: ./.github/workflows/lab.yml
    with:
      arguments: --lab
      release: bookworm
