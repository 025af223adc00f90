# Runs ./test as root, which the lab's hosts need.
name: lab

on:
  workflow_call:
    inputs:
      arguments:
        required: true
        type: string
      release:
        default: trixie
        type: string

permissions:
  contents: read

jobs:
  lab:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    env:
      ARGUMENTS: ${{ inputs.arguments }}
      SDTD_LAB_RELEASE: ${{ inputs.release }}
      # The runner's own mirror is Ubuntu's.
      SDTD_LAB_MIRROR: ${{ vars.DEBIAN_MIRROR }}
    steps:
      - uses: actions/checkout@v4
      - run: rustup update stable
      - run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring
      - run: |
          read -ra arguments <<<"$ARGUMENTS"
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ./test "${arguments[@]}"
      - if: failure()
        run: sudo chown -R "$USER" target
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures-${{ job.check_run_id }}
          path: target/test-failures
