//go:build measure

package measure

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"meridian/cmd/meridian/tests/harness"
)

// load10 is an input of a mover in two sizes, of which one has ten times as much of something.
type load10 struct {
	name                   string
	rows, keys, bytes      int // rows, the keys that they are under, and what else stands in each
	tenRows, tenKeys, tenB int
	files                  bool // a row is a file of a folder
}

// BenchmarkMigrateTenTimes reports what a row costs of ten times the rows, keys, files and bytes a row, against once as many:
// CPU of the mover and both regions together, and the mover's memory.
func BenchmarkMigrateTenTimes(b *testing.B) {
	r := harness.StartRegions(b, 2, 1, "export.allow=any", "limits.keys=20000", "limits.key_versions=20000")
	blobs := blobsOfKeys(r, 10_000)
	for _, l := range []load10{
		{name: "rows", rows: 100_000, tenRows: 1_000_000, keys: 1, tenKeys: 1, bytes: 20, tenB: 20},
		{name: "keys", rows: 100_000, tenRows: 100_000, keys: 1000, tenKeys: 10_000, bytes: 20, tenB: 20},
		{name: "bytes", rows: 20_000, tenRows: 20_000, keys: 1, tenKeys: 1, bytes: 1000, tenB: 10_000},
		{name: "files", rows: 1000, tenRows: 10_000, keys: 1, tenKeys: 1, files: true},
	} {
		b.Run(l.name, func(b *testing.B) {
			once := costOf(r, b, l.files, l.rows, l.bytes, blobs[:l.keys])
			ten := costOf(r, b, l.files, l.tenRows, l.tenB, blobs[:l.tenKeys])
			total := func(m migrated) float64 { return (m.mover + m.from + m.to).Seconds() }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(1e6*total(once)/float64(l.rows), "µs/row-once")
			b.ReportMetric(1e6*total(ten)/float64(l.tenRows), "µs/row-ten")
			b.ReportMetric(total(ten)/total(once), "times")
			b.ReportMetric(float64(ten.peakMemory)/(1<<20), "MiB-mover")
		})
	}
}

// blobsOfKeys makes keys in the first region and returns a blob of each. The second has the key alias/pay.
func blobsOfKeys(r *harness.Regions, keys int) []string {
	r.T.Helper()
	from, to := r.Client(r.Layout.Regions[0]), r.Client(r.Layout.Regions[1])
	harness.Must[struct{}](r.T, to, "CreateAlias", map[string]string{"KeyId": harness.CreateKey(r.T, to), "AliasName": "alias/pay"})
	blobs := make([]string, keys)
	var making errgroup.Group
	making.SetLimit(64)
	for i := range blobs {
		making.Go(func() error {
			var key harness.KeyResponse
			if _, err := from.Call(r.T.Context(), "CreateKey", nil, &key); err != nil {
				return err
			}
			var made struct{ CiphertextBlob string }
			_, err := from.Call(r.T.Context(), "GenerateDataKeyWithoutPlaintext", map[string]string{"KeyId": key.KeyMetadata.KeyId}, &made)
			blobs[i] = made.CiphertextBlob
			return err
		})
	}
	if err := making.Wait(); err != nil {
		r.T.Fatal(err)
	}
	return blobs
}

// costOf moves rows that have the blobs in turn.
func costOf(r *harness.Regions, b *testing.B, files bool, rows, bytes int, blobs []string) migrated {
	b.Helper()
	folder := b.TempDir()
	sides := []string{"--regions", r.RegionsFile(), "--map", "* => alias/pay", "--out", filepath.Join(folder, "out")}
	if files {
		keys := filepath.Join(folder, "keys")
		if err := os.Mkdir(keys, 0o700); err != nil {
			b.Fatal(err)
		}
		for i := range rows {
			blob, err := base64.StdEncoding.DecodeString(blobs[i%len(blobs)])
			if err != nil {
				b.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(keys, fmt.Sprintf("%06d.dek", i)), blob, 0o600); err != nil {
				b.Fatal(err)
			}
		}
		settle(r)
		return migrate(r, rows, append(sides, "--dir", keys, "--glob", "*.dek")...)
	}
	input := filepath.Join(folder, "rows.jsonl")
	file, err := os.Create(input)
	if err != nil {
		b.Fatal(err)
	}
	w, note := bufio.NewWriter(file), strings.Repeat("x", bytes)
	for i := range rows {
		fmt.Fprintf(w, `{"id":"%d","ciphertext":"%s","note":"%s"}`+"\n", i, blobs[i%len(blobs)], note)
	}
	if err := w.Flush(); err != nil {
		b.Fatal(err)
	}
	if err := file.Close(); err != nil {
		b.Fatal(err)
	}
	settle(r)
	return migrate(r, rows, append(sides, input)...)
}
