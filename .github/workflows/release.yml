name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      options: --init
    steps:
      - name: Update the libraries that the bundles copy, and install git and make
        run: |
          apt-get update
          apt-get upgrade -y
          apt-get install -y --no-install-recommends ca-certificates git make
        env:
          DEBIAN_FRONTEND: noninteractive
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Own the clone, as git requires
        run: chown root:root .
      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(packaging/version)"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make release
      - uses: actions/upload-artifact@v5
        with:
          name: release
          path: build/release
          if-no-files-found: error

  # A job of its own, so that nothing in the build can write to the repository.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Idem ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md." ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
