package migrate

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
)

// fixedMethod moves every row to the same blob.
type fixedMethod struct{ blob []byte }

func (m fixedMethod) BatchSize() int { return 1 }

func (m fixedMethod) Move(_ context.Context, rows []*rowfile.Row) (outcomes []rowfile.Outcome, _ error) {
	for range rows {
		outcomes = append(outcomes, rowfile.Outcome{Status: rowfile.Moved, Blob: m.blob})
	}
	return outcomes, nil
}

// The first row is moved before the run has read any other, so the guard must search for the variant.
func TestRunNeverGuessesThePaddingOfURLSafeBase64(t *testing.T) {
	blob := func(size int) []byte { return bytes.Repeat([]byte{0xfb}, size) } // differs between the alphabets
	padded := func(size int) string { return base64.URLEncoding.EncodeToString(blob(size)) }
	unpadded := func(size int) string { return base64.RawURLEncoding.EncodeToString(blob(size)) }
	standard := func(size int) string { return base64.StdEncoding.EncodeToString(blob(size)) }
	noAlphabet := strings.Repeat("zzzz", 20)
	for name, test := range map[string]struct {
		values  []string
		flag    *bool
		newSize int
		want    string // empty if the run must stop
	}{
		"no row shows it":            {values: []string{padded(60), padded(60)}, newSize: 61},
		"a word is no evidence":      {values: []string{padded(60), "pending"}, newSize: 61},
		"later row shows URL-safe":   {values: []string{noAlphabet, padded(60)}, newSize: 61},
		"new blob needs none":        {values: []string{padded(60)}, newSize: 63, want: padded(63)},
		"standard alphabet":          {values: []string{noAlphabet, standard(60)}, newSize: 61, want: standard(61)},
		"later row is padded":        {values: []string{padded(60), padded(62)}, newSize: 61, want: padded(61)},
		"later row is not padded":    {values: []string{noAlphabet, unpadded(62)}, newSize: 61, want: unpadded(61)},
		"flag says yes":              {values: []string{padded(60)}, flag: new(true), newSize: 61, want: padded(61)},
		"flag says no":               {values: []string{padded(60)}, flag: new(false), newSize: 61, want: unpadded(61)},
		"the row overrules the flag": {values: []string{padded(62)}, flag: new(false), newSize: 61, want: padded(61)},
	} {
		t.Run(name, func(t *testing.T) {
			var input string
			for _, value := range test.values {
				input += fmt.Sprintf("{\"ciphertext\":%q}\n", value)
			}
			open := func() rowfile.Format { return rowfile.NewJSONLines(strings.NewReader(input), rowfile.DefaultColumns) }
			guard := &paddingGuard{
				Method: fixedMethod{blob(test.newSize)},
				reread: func() (rowfile.Format, func() error, error) { return open(), func() error { return nil }, nil },
			}
			rows := migrate.RuledFormat{Format: open(), Rules: migrate.Rules{Padded: test.flag}}
			row, err := rows.Next()
			if err != nil {
				t.Fatal(err)
			}
			outcomes, err := guard.Move(t.Context(), []*rowfile.Row{row})
			if test.want == "" {
				if !errors.Is(err, errPadding) {
					t.Fatalf("got %v, want %v", err, errPadding)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := string(rows.AppendRow(nil, row, &outcomes[0])); !strings.Contains(got, `"`+test.want+`"`) {
				t.Errorf("wrote %s, want the ciphertext %s", got, test.want)
			}
		})
	}
}
