package migrate

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
)

// BenchmarkFiles measures the CPU time to read, parse and write a row of about 300 bytes with an encryption
// context. It includes the journal and the search for duplicate ids, but no calls to a region.
func BenchmarkFiles(b *testing.B) {
	const rows = 50_000
	var jsonl, csv bytes.Buffer
	csv.WriteString("id,ciphertext,context,note\n")
	for i := range rows {
		blob := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%0140d", i))
		fmt.Fprintf(&jsonl, `{"id":"%08d","ciphertext":"%s","context":{"app":"pay","row":"%d"},"note":"carried"}`+"\n", i, blob, i)
		fmt.Fprintf(&csv, `%08d,%s,"{""app"":""pay"",""row"":""%d""}",carried`+"\n", i, blob, i)
	}
	for _, c := range []struct {
		name   string
		input  []byte
		format func(io.Reader) (rowfile.Format, error)
	}{
		{"JSONL", jsonl.Bytes(), func(r io.Reader) (rowfile.Format, error) {
			return NewUnique(rowfile.NewJSONLines(r, rowfile.DefaultColumns), Shard{}, rows), nil
		}},
		{"CSV", csv.Bytes(), func(r io.Reader) (rowfile.Format, error) {
			c, err := rowfile.NewCSV(r, ',', rowfile.DefaultColumns)
			return NewUnique(c, Shard{}, rows), err
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			started := processTime(b)
			for b.Loop() {
				dir := b.TempDir()
				last, err := Run(b.Context(), Config{
					Header: testHeader, Journal: filepath.Join(dir, "journal"), Method: keepAllMethod{},
					Store: NewFiles(bytes.NewReader(c.input), filepath.Join(dir, "out"), c.format),
				})
				if err != nil || last.Rows != rows {
					b.Fatalf("Run returned %+v, %v; want Rows = %v and no error", last, err, rows)
				}
			}
			b.ReportMetric(float64(processTime(b)-started)/float64(b.N)/rows, "cpu-ns/row")
		})
	}
}

// processTime is the CPU time of the process so far.
func processTime(b *testing.B) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkSlowBatches compares ordered and unordered output when one batch in sixteen is thirty times slower. With
// ordered output, later batches wait for the slow one once the queue is full. A run lasts several seconds, so that
// the result includes checkpoints, which also wait.
func BenchmarkSlowBatches(b *testing.B) {
	const batches, size = 4096, 10
	input := bytes.Repeat([]byte(`{"ciphertext":"QUFBQQ=="}`+"\n"), batches*size)
	for _, unordered := range []bool{false, true} {
		b.Run(fmt.Sprintf("unordered=%t", unordered), func(b *testing.B) {
			for b.Loop() {
				method := &migratetest.Mirror{Size: size, Before: func(call int64) error {
					wait := time.Millisecond
					if call%16 == 0 {
						wait *= 30
					}
					time.Sleep(wait)
					return nil
				}}
				last, err := Run(b.Context(), Config{
					Header: testHeader, Method: method, Parallel: 4, Unordered: unordered,
					Store: NewStream(bytes.NewReader(input), io.Discard, jsonLines),
				})
				if err != nil || last.Rows != batches*size {
					b.Fatalf("Run returned %+v, %v; want Rows = %v and no error", last, err, batches*size)
				}
			}
			b.ReportMetric(float64(b.N)*batches*size/b.Elapsed().Seconds(), "rows/s")
		})
	}
}
