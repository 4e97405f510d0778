package census

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/tier"
)

func gzipped(content []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(content) // a buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}

func censusOf(t *testing.T, files fstest.MapFS, listsAll bool) *Census {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	rows := rowdir.New(rowdir.Config{Dir: dir, Glob: "*"})
	if err := rows.Open(); err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	c := &Census{ListsAll: listsAll}
	if err := c.Add(t.Context(), rows.Rows(t.Context())); err != nil {
		t.Fatal(err)
	}
	c.Finish()
	return c
}

// A census scans files for ciphertexts, also inside gzip and zstd files. Its report lists separately the files that may
// hold ciphertexts that it cannot see: database dumps, Git repositories, and nested or damaged archives. Of the 31 text
// files without a ciphertext, the report names only 10, unless the option ListsAll is set.
func TestCensusNamesArchivesApartFromText(t *testing.T) {
	text := []byte("key: " + base64.StdEncoding.EncodeToString(readEnvelope(t, "tink-envelope.bin")) + "\n")
	zst, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	files := fstest.MapFS{
		"rows.gz":  {Data: gzipped(text)},
		"rows.zst": {Data: zst.EncodeAll(text, nil)},
		"log.gz":   {Data: gzipped([]byte("started\n"))},
		"image":    {Data: []byte("\x89PNG\x00")},
		"z/cut":    {Data: gzipped(text)[:12]},
		"z/db.gz":  {Data: gzipped(slices.Concat([]byte("SQLite format 3\x00"), text))},
		"z/dump":   {Data: gzipped([]byte("--\n-- PostgreSQL database dump\n"))},
		"z/more":   {Data: slices.Concat(gzipped([]byte("first")), text)},
		"rows.pz":  {Data: zst.EncodeAll(text, []byte("\x50\x2a\x4d\x18\x00\x00\x00\x00"))},
		"z/twice":  {Data: gzipped(gzipped([]byte("hidden")))},
		"z/zip.gz": {Data: gzipped([]byte("PK\x03\x04\x14\x00"))},
	}
	for i := range 30 {
		files[fmt.Sprintf("app/%d.yaml", i)] = &fstest.MapFile{Data: bytes.Repeat([]byte("a: b!\n"), i*500)}
		files[fmt.Sprintf("app/.git/objects/%d", i)] = &fstest.MapFile{Data: []byte("x\x01")}
		files[fmt.Sprintf("bare/objects/ab/%038d", i)] = &fstest.MapFile{Data: []byte("x\x01")}
	}
	c := censusOf(t, files, false)
	var archives []string
	for _, name := range c.Kinds.Archives.Names {
		archives = append(archives, strings.Fields(name)[0])
	}
	got := fmt.Sprint(c.Counts[0].Rows.Names, archives, c.Kinds.Other.Names, c.Kinds.Text.Omitted, c.Unknown)
	// In order: the files with a ciphertext, the archives that may hold unseen ciphertexts, other binary files, the
	// number of text files that are not named, and the number of files of unknown content.
	const want = "[rows.gz rows.pz rows.zst z/db.gz z/more] " +
		"[app/.git/ bare/objects/ z/cut z/db.gz z/dump z/more z/twice z/zip.gz] [image] 21 98"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if all := censusOf(t, files, true).Kinds.Text; len(all.Names) != 31 {
		t.Errorf("the complete list has %d text files; want 31", len(all.Names))
	}
	// The scan can search a large text file. If it finds no ciphertext, the file counts as unknown, and not as
	// unreadable.
	if c := censusOf(t, fstest.MapFS{"large": files["app/29.yaml"]}, false); c.Unknown != 1 || c.Unreadable != 0 {
		t.Errorf("searched text gives %d unknown and %d unreadable rows; want 1 and 0", c.Unknown, c.Unreadable)
	}
}

func TestCensusCountsTheRowsThatItDoesNotName(t *testing.T) {
	files := fstest.MapFS{}
	for count := 1; count <= maxNamedRows+3; count++ {
		files[fmt.Sprint(count)] = &fstest.MapFile{Data: readEnvelope(t, "tink-envelope.bin")}
		got := censusOf(t, files, false).Counts[0].Rows
		named := min(count, maxNamedRows)
		if int(got.Count) != count || len(got.Names) != named || int(got.Omitted) != count-named {
			t.Errorf("%d files give %+v; want %d names, and the others omitted", count, got, named)
		}
	}
}

// A gzip file may expand up to a limit that depends on its compressed size. With one byte more, it is reported as an
// archive of unknown content. The ciphertext at its start is found in both cases.
func TestCensusLimitsExpansion(t *testing.T) {
	tier.Slow(t)
	blob := readEnvelope(t, "tink-envelope.bin")
	const compressedBytes = 40_000
	const limit = rowfile.ExpansionAllowance + rowfile.MaxExpansion*compressedBytes
	for size, unknown := range map[int]int64{limit: 0, limit + 1: 1} {
		content := make([]byte, size)
		copy(content, blob)
		var padded bytes.Buffer
		w := gzip.NewWriter(&padded)
		w.Extra = make([]byte, compressedBytes-len(gzipped(content))-2) // Extra has a 2-byte length prefix
		_, _ = w.Write(content)                                         // a buffer cannot fail
		_ = w.Close()
		c := censusOf(t, fstest.MapFS{"zeros.gz": {Data: padded.Bytes()}}, false)
		if c.Kinds.Archives.Count != unknown || c.Unknown != unknown || len(c.Counts) != 1 {
			t.Errorf("%d bytes: got %+v and %+v; want the ciphertext and %d unknown files", size, c.Counts, c.Kinds, unknown)
		}
	}
}
