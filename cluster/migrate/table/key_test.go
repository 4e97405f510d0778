package table

import (
	"encoding/json"
	"slices"
	"testing"
	"unicode/utf8"
)

// Journals store a composite key as encoding/json writes it.
func FuzzCompositeKey(f *testing.F) {
	for _, text := range []string{"7", "", `a","b`, `\`, "<&>", "é\u2028", "\n\x7f", `["`, `"]`} {
		f.Add(text, "x")
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		if !utf8.ValidString(first) || !utf8.ValidString(second) {
			t.Skip("no key")
		}
		columns := keyColumns{{place: 1}, {place: 0}}
		want, err := json.Marshal([]string{second, first})
		if err != nil {
			t.Fatal(err)
		}
		key, err := columns.join([]string{first, second})
		if err != nil || key != string(want) {
			t.Fatalf("joined as %s, %v; want %s", key, err, want)
		}
		if texts, err := columns.split(key); err != nil || !slices.Equal(texts, []string{first, second}) {
			t.Errorf("%s was split into %q, %v", key, texts, err)
		}
	})
}
