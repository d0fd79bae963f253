# Turns a tag such as v0.6.0 into a release of this repository. The secret PLOYZ_SIGNING_KEY may hold the output of
# `gpg --export-secret-keys --armor ID` for a key without a passphrase; without it, nothing is signed. `make check` and
# `make dist` take GCC 16 from Debian testing, and `make dist` builds against Debian 12 for both architectures.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  # --privileged permits namespaces. The tests' own engines need the volume, which is no overlay, and the host's top
  # cgroup: that of a container has processes, so it cannot pass controllers on.
  check:
    runs-on: ubuntu-24.04
    container:
      image: debian:13
      options: --privileged --init --cgroupns host --volume /var/tmp
    steps:
      - run: apt-get update && apt-get install -y git make
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make check

  dist:
    runs-on: ubuntu-24.04
    container:
      image: debian:13
      options: --privileged --init --volume /var/tmp
    steps:
      - run: apt-get update && apt-get install -y git make gpg gpg-agent
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Make the release
        env:
          SIGNING_KEY: ${{ secrets.PLOYZ_SIGNING_KEY }}
        run: |
          [ -z "$SIGNING_KEY" ] || printenv SIGNING_KEY | gpg --batch --import
          unset SIGNING_KEY
          key=$(gpg --batch --list-secret-keys --with-colons | awk -F : '$1 == "sec" { print $5; exit }')
          url=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME
          make dist KEY="$key" URL="$url" TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: |
            build/dist
            !build/dist/site

  install:
    needs: dist
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v4
        with: {name: dist, path: dist}
      - run: sudo tests/hosts/install/this-host dist

  publish:
    needs: [check, install]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {name: dist, path: dist}
      - env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --notes 'NEWS.md lists the changes.' dist/*
