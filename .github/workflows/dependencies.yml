name: dependencies

on:
  pull_request:
    paths: [Cargo.lock, deny.toml]
  # Advisories also appear while nothing changes here.
  schedule:
    - cron: "17 4 * * *"

permissions:
  contents: read

jobs:
  deny:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
