# The settings of `bash .ci/run lint`. Section vet runs go vet and staticcheck, on all code.
version: "2"

run:
  build-tags: [e2e, faults, upgrade, measure, databases, openssl]
  allow-parallel-runners: true

linters:
  default: none
  enable: [errcheck, nilerr, nilnesserr, unparam]
  settings:
    errcheck:
      exclude-functions: # Closing these loses no data. A file is not among them.
        - (net.Conn).Close
        - (*net.conn).Close
        - (net.Listener).Close
        - (io.ReadCloser).Close
        - (*database/sql.Rows).Close
        - (*meridian/store/seal.Key).Close
        - (meridian/store/seal.Provider).Close
  exclusions:
    rules:
      # A command prints its table to w, a buffer whose write Printer.Value checks. It cannot report that stderr fails.
      - linters: [errcheck]
        path: ^cmd/meridian/internal/(cli|command|regionstatus)/
        source: fmt\.Fprint(f|ln)?\((w|\w+\.Err)[,)]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
