package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto/fuzztest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// compress compresses text as concatenated streams: one for each of the sizes, and one for the rest.
func compress(t testing.TB, c rowfile.Compression, text []byte, sizes ...int) []byte {
	t.Helper()
	var out bytes.Buffer
	for i := 0; i <= len(sizes); i++ {
		p, err := newCompressor(c)
		if err != nil {
			t.Fatal(err)
		}
		p.Reset(&out)
		piece := text
		if i < len(sizes) {
			piece = text[:sizes[i]]
		}
		text = text[len(piece):]
		_, err = p.Write(piece)
		if err := errors.Join(err, p.Close()); err != nil {
			t.Fatal(err)
		}
	}
	return out.Bytes()
}

// decompress decompresses data with the libraries' own readers, independently of the code under test.
func decompress(t *testing.T, c rowfile.Compression, data []byte) []byte {
	t.Helper()
	var r io.Reader
	var err error
	if c == rowfile.Gzip {
		r, err = gzip.NewReader(bytes.NewReader(data))
	} else {
		r, err = zstd.NewReader(bytes.NewReader(data))
	}
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// Compression is detected by the file's name or its first bytes. The file may consist of several streams.
func TestDecompressDetectsTheFormat(t *testing.T) {
	text := testInput(500)
	for c, end := range map[rowfile.Compression]string{rowfile.Gzip: ".gz", rowfile.Zstd: ".zst"} {
		for _, name := range []string{"keys.jsonl" + end, "keys.jsonl", "-"} {
			data := compress(t, c, text, 100, 0, 5000)
			got, err := io.ReadAll(rowfile.Decompress(iotest.OneByteReader(bytes.NewReader(data)), name))
			if err != nil || !bytes.Equal(got, text) {
				t.Errorf("%s as %s: got %d bytes, want the original %d (error: %v)", c, name, len(got), len(text), err)
			}
		}
		if got, inner := rowfile.CompressionOf("a/keys.csv" + end); got != c || inner != "a/keys.csv" {
			t.Errorf(`%s: CompressionOf returned %s, %s; want %s and inner = "a/keys.csv"`, end, got, inner, c)
		}
	}
	for _, plain := range []string{"", "x", "{}\n", "\x1f"} {
		if got, err := io.ReadAll(rowfile.Decompress(strings.NewReader(plain), "keys.jsonl")); err != nil || string(got) != plain {
			t.Errorf("%q: ReadAll returned %q, %v; want %v and no error", plain, got, err, plain)
		}
	}
}

// Truncated input, trailing garbage and uncompressed input are rejected with a byte offset. A flipped bit never
// yields different text. A read error is not reported as corruption.
func TestDecompressRejectsCorruptInput(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	text := testInput(300)
	for c, end := range map[rowfile.Compression]string{rowfile.Gzip: ".gz", rowfile.Zstd: ".zst"} {
		data := compress(t, c, text)
		for n := range len(data) {
			_, err := io.ReadAll(rowfile.Decompress(bytes.NewReader(data[:n]), "keys"+end))
			if !errors.Is(err, rowfile.ErrInputCorrupt) || !strings.Contains(err.Error(), fmt.Sprint("truncated at byte ", n)) {
				t.Fatalf("%s cut at byte %d: %v; want rowfile.ErrInputCorrupt that contains %q",
					c, n, err, fmt.Sprint("truncated at byte ", n))
			}
		}
		for at := range len(data) {
			bad := bytes.Clone(data)
			bad[at] ^= 0x10
			got, err := io.ReadAll(rowfile.Decompress(bytes.NewReader(bad), "keys"+end))
			if err != nil && !errors.Is(err, rowfile.ErrInputCorrupt) {
				t.Fatalf("%s changed at byte %d: %v", c, at, err)
			}
			if err == nil && !bytes.Equal(got, text) { // some bytes, such as the time in a gzip header, mean nothing
				t.Fatalf("%s changed at byte %d: got different text and no error", c, at)
			}
		}
		for what, bad := range map[string][]byte{"other bytes": []byte("{}\n"), "garbage behind it": append(bytes.Clone(data), "{}\n"...)} {
			_, err := io.ReadAll(rowfile.Decompress(bytes.NewReader(bad), "keys"+end))
			if !errors.Is(err, rowfile.ErrInputCorrupt) || !strings.Contains(err.Error(), " byte ") {
				t.Errorf(`%s, %s: ReadAll returned %v; want rowfile.ErrInputCorrupt that contains " byte "`,
					c, what, err)
			}
		}
		broken := errors.New("broken disk")
		failing := io.MultiReader(bytes.NewReader(data[:100]), iotest.ErrReader(broken))
		_, err := io.ReadAll(rowfile.Decompress(failing, "keys"+end))
		if !errors.Is(err, broken) || errors.Is(err, rowfile.ErrInputCorrupt) {
			t.Errorf("%s on a broken disk: %v; want the error %v and not rowfile.ErrInputCorrupt", c, err, broken)
		}
	}
}

// zstdFrame returns a zstd frame that holds "abc" and declares a window of 2^exponent bytes.
func zstdFrame(exponent byte) []byte {
	// The last six bytes are the frame's only block: a 3-byte header, and the uncompressed text.
	return append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0x00, (exponent - 10) << 3}, 0x19, 0, 0, 'a', 'b', 'c')
}

// A zstd frame may declare a window of 32 MiB, but no larger one.
func TestDecompressLimitsTheZstdWindow(t *testing.T) {
	if got, err := io.ReadAll(rowfile.Decompress(bytes.NewReader(zstdFrame(25)), "-")); err != nil || string(got) != "abc" {
		t.Errorf(`32 MiB: %q, %v; want "abc" and no error`, got, err)
	}
	next := zstdFrame(25)
	next[5] |= 1 // enlarges the window by one eighth, the smallest step
	for what, frame := range map[string][]byte{
		"36 MiB": next, "64 MiB": zstdFrame(26), "1 TiB": zstdFrame(40),
		"one segment of 1 TiB": append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0xe0, 0, 0, 0, 0, 0, 1, 0, 0}, 0x19, 0, 0, 'a', 'b', 'c'),
	} {
		_, err := io.ReadAll(rowfile.Decompress(bytes.NewReader(frame), "-"))
		if !errors.Is(err, rowfile.ErrInputCorrupt) || !strings.Contains(err.Error(), "more than 32 MiB") {
			t.Errorf(`%s: ReadAll returned %v; want rowfile.ErrInputCorrupt that contains "more than 32 MiB"`,
				what, err)
		}
	}
}

// compressedConfig configures a run whose input and output are compressed.
func compressedConfig(t *testing.T, dir string, input []byte, c rowfile.Compression, method Method) Config {
	t.Helper()
	cfg := testConfig(t, dir, nil, method)
	files := NewFiles(rowfile.Decompress(bytes.NewReader(input), "-"), filepath.Join(dir, "out"), jsonLines)
	files.Compression = c
	cfg.Store = files
	return cfg
}

// A run with compressed output is killed up to 8 times. Up to its last checkpoint, the output must always be a valid
// compressed file of the rows so far. The final output must equal that of an uninterrupted run.
func TestKilledRunResumesCompressedOutput(t *testing.T) {
	t.Parallel()
	input := testInput(300)
	want, _ := referenceRun(t, input)
	for _, c := range []rowfile.Compression{rowfile.Gzip, rowfile.Zstd} {
		data := compress(t, c, input, 1000, 1, 9000)
		for seed := range uint64(migratetest.Seeds(12)) {
			random := rand.New(rand.NewPCG(seed, 3))
			dir := memdir.New(t)
			for starts := 0; ; starts++ {
				killed, limit := errors.New("killed"), 1+random.Int64N(25)
				cfg := compressedConfig(t, dir, data, c, &migratetest.Mirror{Size: 1 + random.IntN(9), Before: func(call int64) error {
					if call >= limit && starts < 8 {
						return killed
					}
					return nil
				}})
				last, err := Run(t.Context(), cfg)
				got, readErr := os.ReadFile(filepath.Join(dir, "out"))
				if readErr != nil || int64(len(got)) < last.Output {
					t.Fatalf("seed %d: the output has %d bytes, %v; want at least the checkpoint's %d",
						seed, len(got), readErr, last.Output)
				}
				if last.Rows > 0 {
					text := decompress(t, c, got[:last.Output])
					if !bytes.HasPrefix(want, text) || int64(bytes.Count(text, []byte("\n"))) != last.Rows {
						t.Fatalf("seed %d: the checkpoint at row %d has %d bytes that are not the rows so far", seed, last.Rows, len(text))
					}
				}
				if err == nil {
					if !bytes.Equal(decompress(t, c, got), want) {
						t.Fatalf("seed %d: the output differs from that of an undisturbed run", seed)
					}
					break
				}
				if !errors.Is(err, killed) {
					t.Fatalf("Run returned %v; want the error %v", err, killed)
				}
				tearFiles(t, random, dir)
			}
		}
	}
}

// A run on truncated input keeps the rows before the truncation, and resumes once it is given the complete input.
func TestRunResumesAfterTruncatedInput(t *testing.T) {
	input := testInput(300)
	want, _ := referenceRun(t, input)
	for _, c := range []rowfile.Compression{rowfile.Gzip, rowfile.Zstd} {
		half := bytes.Index(input, []byte("{\"id\":200,"))
		data := compress(t, c, input, half)
		cut := len(compress(t, c, input[:half])) + 5
		dir := memdir.New(t)
		last, err := Run(t.Context(), compressedConfig(t, dir, data[:cut], c, &migratetest.Mirror{Size: 7}))
		if !errors.Is(err, rowfile.ErrInputCorrupt) || last.Rows != 200 {
			t.Fatalf("%s: got %v after %d rows, want ErrInputCorrupt after 200", c, err, last.Rows)
		}
		for _, part := range []string{"after row 200: ", fmt.Sprint("truncated at byte ", cut)} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%s: the error is %q, want it to contain %q", c, err, part)
			}
		}
		if last, err := Run(t.Context(), compressedConfig(t, dir, data, c, &migratetest.Mirror{Size: 7})); err != nil ||
			last.Rows != 300 {
			t.Errorf("%s: Run returned %+v, %v; want Rows = 300 and no error", c, last, err)
		}
		if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(decompress(t, c, got), want) {
			t.Errorf("%s: the output differs, %v", c, err)
		}
	}
}

func TestEmptyOutputIsAValidCompressedFile(t *testing.T) {
	for _, c := range []rowfile.Compression{rowfile.Gzip, rowfile.Zstd} {
		dir := memdir.New(t)
		if last, err := Run(t.Context(), compressedConfig(t, dir, nil, c, &migratetest.Mirror{})); err != nil || !last.Done {
			t.Fatalf("Run returned %+v, %v; want Done = true and no error", last, err)
		}
		got, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil || len(got) == 0 || len(decompress(t, c, got)) != 0 {
			t.Errorf("%s: the output is %x, %v; want a compressed stream of no bytes",
				c, got, err)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, c := range []rowfile.Compression{rowfile.Gzip, rowfile.Zstd} {
		f.Add(compress(f, c, []byte("{}\n"), 1))
	}
	f.Add(zstdFrame(26))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, name := range []string{"-", "x.gz", "x.zst"} {
			n, err := io.Copy(io.Discard, io.LimitReader(rowfile.Decompress(bytes.NewReader(data), name), 16<<20))
			if err != nil && !errors.Is(err, rowfile.ErrInputCorrupt) {
				t.Errorf("%s: %d bytes, %v; want no error or rowfile.ErrInputCorrupt", name, n, err)
			}
		}
	})
}
