package migrate

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/memdir"
)

// randomTable is a generated input table for a migration. One column has ciphertexts, and the others have arbitrary
// text. It also holds the row counts that the migration must report.
type randomTable struct {
	header []string
	rows   [][]string
	blobs  int // the index of the column with the ciphertexts
	want   journal.Counts
}

func newRandomTable(random *rand.Rand, separator string) *randomTable {
	text := func() string {
		parts := []string{"a", "Ü", "7", " ", ",", ";", "\t", "\"", "\"\"", "\\", "'", "\n", "=", "<b>", "{}", "\u2028", "null"}
		var b strings.Builder
		for range random.IntN(6) {
			b.WriteString(parts[random.IntN(len(parts))])
		}
		if s := b.String(); separator != "\t" || !strings.Contains(s, "\t") {
			return s
		}
		return strings.ReplaceAll(b.String(), "\n", "") // The TSV reader would reject a value with a tab and a newline.
	}
	d := &randomTable{header: []string{"ciphertext", "id", "Notiz", "a,b;c", "STATUS", "from", " x "}[:2+random.IntN(6)]}
	random.Shuffle(len(d.header), func(i, j int) { d.header[i], d.header[j] = d.header[j], d.header[i] })
	d.blobs = slices.Index(d.header, "ciphertext")
	for i := range 1 + random.IntN(60) {
		row := make([]string, len(d.header))
		for column := range row {
			row[column] = text()
		}
		row[slices.Index(d.header, "id")] = fmt.Sprint(i)
		encoded := func(blob string) string {
			return base64.StdEncoding.EncodeToString([]byte(blob + strings.Repeat("z", 20+i)))
		}
		// The fake method migratetest.Mirror fails a row whose ciphertext starts with "x", leaves it unchanged if that
		// starts with "k", and otherwise reverses the bytes.
		switch random.IntN(6) {
		case 0:
			row[d.blobs], d.want.Failed = encoded("x"), d.want.Failed+1
		case 1:
			row[d.blobs], d.want.Kept = encoded("k"), d.want.Kept+1
		case 2:
			row[d.blobs], d.want.Failed = "no ciphertext!", d.want.Failed+1
		case 3: // an empty row is skipped in CSV, but fails in JSON Lines
			row = make([]string, len(d.header))
			if separator == "json" {
				d.want.Failed++
			} else {
				d.want.Skipped++
			}
		default:
			row[d.blobs], d.want.Moved = encoded("a"), d.want.Moved+1
		}
		d.rows = append(d.rows, row)
	}
	return d
}

// wantCiphertext returns the ciphertext that a row should have after the migration.
func (d *randomTable) wantCiphertext(row []string) string {
	blob, err := base64.StdEncoding.DecodeString(row[d.blobs])
	if err != nil || len(blob) == 0 || blob[0] != 'a' {
		return row[d.blobs]
	}
	slices.Reverse(blob)
	return base64.StdEncoding.EncodeToString(blob)
}

// asCSV encodes the table with the standard library's CSV writer.
func (d *randomTable) asCSV(t *testing.T, separator rune) []byte {
	t.Helper()
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	w.Comma = separator
	if err := w.WriteAll(append([][]string{d.header}, d.rows...)); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// jsonRows is the table as JSON lines.
func (d *randomTable) jsonRows(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	for _, row := range d.rows {
		for column, value := range row {
			pair, err := json.Marshal([]string{d.header[column], value})
			if err != nil {
				t.Fatal(err)
			}
			name, value, _ := bytes.Cut(pair[1:len(pair)-1], []byte(`",`))
			fmt.Fprintf(&b, `%s%s": %s`, map[bool]string{true: "{", false: ", "}[column == 0], name, value)
		}
		b.WriteString("}\n")
	}
	return b.Bytes()
}

// For random tables in CSV, TSV and JSON Lines, each row is counted once, and only the ciphertext column changes.
func TestRunPreservesOtherColumns(t *testing.T) {
	for seed := range uint64(migratetest.Seeds(120)) {
		random := rand.New(rand.NewPCG(seed, 17))
		separator := []string{",", ";", "\t", "json"}[seed%4]
		d := newRandomTable(random, separator)
		dir := memdir.New(t)
		input := d.jsonRows(t)
		open := jsonLines
		if separator != "json" {
			input = d.asCSV(t, rune(separator[0]))
			open = func(input io.Reader) (rowfile.Format, error) {
				return rowfile.NewCSV(input, separator[0], rowfile.DefaultColumns)
			}
		}
		cfg := testConfig(t, dir, nil, &migratetest.Mirror{Size: 1 + random.IntN(9)})
		cfg.CheckpointInterval = time.Hour // no checkpoints but the last
		cfg.Store = NewFiles(bytes.NewReader(input), filepath.Join(dir, "out"), open)
		last, err := Run(t.Context(), cfg)
		if err != nil || last.Rows != int64(len(d.rows)) || last.Counts != d.want {
			t.Fatalf("seed %d: got %+v, want the counts %+v (error: %v)\n%s", seed, last, d.want, err, input)
		}
		output, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil {
			t.Fatal(err)
		}
		got := d.read(t, output, separator)
		if len(got) != len(d.rows) {
			t.Fatalf("seed %d: %d rows come out, want %d", seed, len(got), len(d.rows))
		}
		for i, row := range d.rows {
			want := slices.Clone(row)
			want[d.blobs] = d.wantCiphertext(row)
			if !slices.Equal(got[i], want) {
				t.Errorf("seed %d, row %d: %q comes out, want %q", seed, i+1, got[i], want)
			}
		}
	}
}

// read parses an output file, and returns each row's values in the columns that the input had.
func (d *randomTable) read(t *testing.T, output []byte, separator string) (rows [][]string) {
	t.Helper()
	if separator == "json" {
		for line := range bytes.Lines(output) {
			var values map[string]string
			if err := json.Unmarshal(line, &values); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			row := make([]string, len(d.header))
			for column, name := range d.header {
				row[column] = values[name]
			}
			rows = append(rows, row)
		}
		return rows
	}
	r := csv.NewReader(bytes.NewReader(output))
	r.Comma = rune(separator[0])
	all, err := r.ReadAll()
	if err != nil {
		t.Fatalf("%s: %v", output, err)
	}
	if !slices.Equal(all[0][:len(d.header)], d.header) || len(all[0]) != len(d.header)+2 {
		t.Fatalf("the header is %q, was %q", all[0], d.header)
	}
	for _, row := range all[1:] {
		rows = append(rows, row[:len(d.header)])
	}
	return rows
}
