package undo

import (
	"encoding/json"
	"reflect"
	"testing"
)

// decodeChange parses a line of a migration's undo file. It must accept the lines that a migration writes. Whenever it
// accepts a line, its result must equal that of encoding/json.
func FuzzDecodeChange(f *testing.F) {
	for _, c := range []Change{
		{Row: 1, Key: "7", Before: []byte("old"), After: []byte("newer")},
		{Row: 1 << 40, Key: `["a\"<é","2"]`, Before: []byte{}, After: []byte{0}, Text: true},
	} {
		text, err := json.Marshal(logLine{Synced: 120, Change: &c})
		if _, ok := decodeChange(text); err != nil || !ok {
			f.Errorf("%s is not decoded, %v", text, err)
		}
		f.Add(text)
	}
	f.Add([]byte(`{"synced":01,"row":+1,"key":"a,"before":"","before":"YQ==\r","after":""}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		got, ok := decodeChange(text)
		if !ok {
			return
		}
		var want logLine
		if err := json.Unmarshal(text, &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v; want %+v, %v", text, got.Change, want.Change, err)
		}
	})
}
