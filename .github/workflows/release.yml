# A tag such as v1.0.0 becomes a draft of a release, and the site.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: rustup update stable
      - name: The tag is the version of the program
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: scripts/lint
      - run: ./test
      - run: scripts/release
        env:
          SDTD_RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - uses: actions/upload-artifact@v4
        with: { name: linux, path: target/dist }

  # Nobody has run this program yet: see docs/reference/tested.md.
  macos:
    needs: linux
    runs-on: macos-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: linux, path: linux }
      - run: rustup update stable
      - run: cargo rustc --package sdtd --bin sdtd --release --locked -- -Cstrip=symbols
      - name: Pack it with the man pages, completions and licenses of the other archives
        run: |
          name=sdtd-${GITHUB_REF_NAME#v}-macos-aarch64
          mkdir "$name"
          tar -C "$name" --strip-components 1 -xzf linux/sdtd-*-aarch64.tar.gz
          cp target/release/sdtd "$name/bin/sdtd"
          "$name/bin/sdtd" --version
          tar -czf "$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v4
        with: { name: macos, path: "sdtd-*.tar.gz" }

  publish:
    needs: [linux, macos]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { path: dist, merge-multiple: true }
      - run: cd dist && sha256sum install.sh sdtd* >SHA256SUMS
      - run: awk '/^## /{ n++ } n == 1' CHANGELOG.md >notes.md
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes-file notes.md dist/*
        env:
          GH_TOKEN: ${{ github.token }}

  site:
    needs: publish
    runs-on: ubuntu-latest
    permissions:
      contents: read
      id-token: write
      pages: write
    # In the repository's settings, this environment must allow the tags `v*`: by default it allows only the main branch.
    environment: github-pages
    steps:
      - uses: actions/checkout@v4
      - run: scripts/site
      - uses: actions/upload-pages-artifact@v3
        with: { path: target/site }
      - uses: actions/deploy-pages@v4
