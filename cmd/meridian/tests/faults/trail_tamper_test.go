//go:build faults

package faults

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"meridian/cluster/audit/auditlog"
	verifier "meridian/cluster/audit/verify"
)

// tampering is an edit of an audit file at a random line, with the finding that "audit verify" must report.
type tampering struct {
	name, finding string
	do            func(lines [][]byte, at int) [][]byte
}

var tamperings = []tampering{
	{"a line changed", "changed", func(lines [][]byte, at int) [][]byte {
		lines[at] = bytes.Replace(lines[at], []byte(`"node":"n`), []byte(`"node":"m`), 1)
		return lines
	}},
	{"a line cut", "cut", func(lines [][]byte, at int) [][]byte {
		lines[at] = slices.Concat(lines[at][:len(lines[at])/2], []byte("\n"))
		return lines
	}},
	{"a line moved", "moved", func(lines [][]byte, at int) [][]byte {
		return slices.Concat(lines[:at], lines[at+1:at+4], lines[at:at+1], lines[at+4:])
	}},
	{"a line removed", "missing", func(lines [][]byte, at int) [][]byte { return slices.Delete(lines, at, at+1) }},
	{"a file cut", "missing", func(lines [][]byte, at int) [][]byte { return lines[:at] }},
}

// tamper applies each kind of tampering to a copy of the region's audit logs. It then removes one file, and then a
// node's whole directory. Each time, "audit verify" must fail, and say which log and which line are affected.
func tamper(r *run, _ *verifier.Result) {
	r.startAndWait(r.region.nodes...)
	r.region.stop(r.region.nodes...) // A clean stop leaves no audit record unsigned.
	copied := r.TempDir()
	for _, n := range r.region.nodes {
		r.must(copyDir(auditDirIn(n.DataDir), filepath.Join(copied, n.ID)))
	}
	_, err := meridian(nil, "audit", "verify", copied)
	r.must(err)
	wantFault := func(act, pattern string) {
		r.Helper()
		if output, err := meridian(nil, "audit", "verify", copied); err == nil || !regexp.MustCompile(pattern).MatchString(output) {
			r.Errorf("after %s verify does not fail with %s:\n%s", act, pattern, output)
		}
	}
	draw := func() (auditlog.Stream, auditlog.File) {
		dir := r.glob(copied, oneOf(r, r.region.nodes).ID, "n*.*")[0]
		kind := oneOf(r, auditlog.Kinds[:])
		files, err := auditlog.ListFiles(dir, kind)
		r.must(err)
		return auditlog.Stream{Chain: filepath.Base(dir), Kind: kind}, oneOf(r, files)
	}
	findingPattern := func(finding string, s auditlog.Stream, line uint64) string {
		return fmt.Sprintf(`%s: %s lines? %d\b`, finding, regexp.QuoteMeta(s.String()), line)
	}
	aside := filepath.Join(r.TempDir(), "aside")
	for _, t := range tamperings {
		var lines [][]byte
		var stream auditlog.Stream
		var f auditlog.File
		for len(lines) < 10 {
			stream, f = draw()
			text, err := f.Read()
			r.must(err)
			lines = slices.Collect(bytes.Lines(text))
		}
		at := 1 + r.rand.IntN(len(lines)-5)
		plain := strings.TrimSuffix(f.Path, ".zst")
		r.must(os.Rename(f.Path, aside))
		r.must(os.WriteFile(plain, slices.Concat(t.do(lines, at)...), 0o600))
		wantFault(t.name, findingPattern(t.finding, stream, f.First+uint64(at)))
		r.must(os.Remove(plain))
		r.must(os.Rename(aside, f.Path))
	}
	stream, f := draw()
	r.must(os.Rename(f.Path, aside))
	wantFault("a file removed", findingPattern("missing", stream, f.First))
	r.must(os.RemoveAll(filepath.Dir(filepath.Dir(f.Path))))
	wantFault("a folder removed", findingPattern("missing", stream, 1))
}
