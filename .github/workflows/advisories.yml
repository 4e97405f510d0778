# Fails if the program calls code with a known vulnerability. The weekly run finds advisories about unchanged code.
name: Advisories

on:
  push:
  pull_request:
  schedule:
    - cron: "17 4 * * 1"

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-go@7a3fe6cf4cb3a834922a1244abfce67bcef6a0c5 # v6.2.0
        with:
          go-version: "~1.27.5"
          check-latest: true
      - run: go install -C .ci/tools golang.org/x/vuln/cmd/govulncheck
      - run: govulncheck ./...
