# Runs ./test as root, which the lab's hosts need.
name: lab

on:
  workflow_call:
    inputs:
      arguments:
        required: true
        type: string
      shard:
        description: N/COUNT, to run only every COUNTth of the selected tests
        default: ""
        type: string
      release:
        default: trixie
        type: string

permissions:
  contents: read

jobs:
  lab:
    # Later releases have sudo-rs, which can't preserve the whole environment.
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    env:
      ARGUMENTS: ${{ inputs.arguments }}
      SHARD: ${{ inputs.shard }}
      SDTD_LAB_RELEASE: ${{ inputs.release }}
      # The runner's own mirror is Ubuntu's.
      SDTD_LAB_MIRROR: ${{ vars.DEBIAN_MIRROR }}
    steps:
      - name: The variable DEBIAN_MIRROR is set
        run: test -n "$SDTD_LAB_MIRROR"
      - uses: actions/checkout@v4
      - run: rustup update stable
      - run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring
      - name: Let PostgreSQL's user enter the tests' folder
        run: chmod o+x "$HOME"
      - name: Run the tests
        shell: bash
        run: |
          test_as_root() { sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ./test "$@"; }
          read -ra arguments <<<"$ARGUMENTS"
          if [[ -n $SHARD ]]; then
            names=$(test_as_root "${arguments[@]}" --list | awk -v n="${SHARD%/*}" -v count="${SHARD#*/}" 'NR % count == n % count { print $2 }')
            mapfile -t -O "${#arguments[@]}" arguments <<<"$names"
          fi
          test_as_root "${arguments[@]}"
      - if: failure()
        run: sudo chown -R "$USER" target
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures-${{ job.check_run_id }}
          path: target/test-failures
