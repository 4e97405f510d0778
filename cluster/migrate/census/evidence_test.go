package census

import (
	"encoding/binary"
	"slices"
	"testing"

	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/table"
)

// censusOfValues counts values as those of the row "0123456789" of a database.
func censusOfValues(t *testing.T, c *Census, values ...[]byte) *Census {
	t.Helper()
	name := func() table.RowName { return table.RowName{Whole: "0123456789", Short: "01234567…"} }
	for _, value := range values {
		if _, err := c.AddValue(t.Context(), "t.v", value, name); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func bareCiphertext(t *testing.T) []byte {
	tink := readEnvelope(t, "tink-envelope.bin")
	return tink[4:][:binary.BigEndian.Uint32(tink)]
}

var archive = append([]byte("SQLite format 3\x00"), make([]byte, 100)...)

func TestEvidenceHasAGapUnlessEveryPlaceWasRead(t *testing.T) {
	blob := bareCiphertext(t)
	database := Place{Kind: KindDatabase, Coverage: &table.Coverage{}}
	hidden := Place{Kind: KindDatabase, Coverage: &table.Coverage{Hidden: []table.HiddenPlace{{Name: "t"}}}}
	changed := Place{Kind: KindDatabase, Coverage: &table.Coverage{Changed: []string{"t"}}}
	passedOver := Place{Kind: KindDirectory, Omissions: rowdir.Omissions{PassedOver: []rowdir.Place{{Path: "link"}}}}
	for _, test := range []struct {
		name             string
		place            Place
		values           [][]byte
		besideColumn     bool // a named column with a ciphertext comes first
		want, wantWaived Gap
	}{
		{name: "a ciphertext", place: database, values: [][]byte{blob}},
		{name: "a table that changed", place: changed, values: [][]byte{blob}},
		{name: "an empty file", place: Place{Kind: KindFile}, want: EmptyPlaces, wantWaived: EmptyPlaces},
		{name: "an empty database", place: database, want: EmptyPlaces, wantWaived: EmptyPlaces},
		{name: "only an archive", place: database, values: [][]byte{archive}, want: EmptyPlaces, wantWaived: EmptyPlaces},
		{name: "nothing besides the named column", place: database, besideColumn: true},
		{name: "a hidden table", place: hidden, values: [][]byte{blob}, want: HiddenPlaces},
		{name: "an archive", place: database, values: [][]byte{blob, archive}, want: UnknownValues},
		{name: "a directory that was passed over", place: passedOver, values: [][]byte{blob}, want: UnknownValues},
	} {
		t.Run(test.name, func(t *testing.T) {
			var e Evidence
			if test.besideColumn {
				e.Add(Place{Kind: KindColumn}, censusOfValues(t, &Census{}, blob))
			}
			e.Add(test.place, censusOfValues(t, &Census{}, test.values...))
			if got := e.Gap(); got != test.want {
				t.Errorf("Gap() = %d, want %d", got, test.want)
			}
			e.AllowUnreadable = true
			if got := e.Gap(); got != test.wantWaived {
				t.Errorf("with AllowUnreadable, Gap() = %d, want %d", got, test.wantWaived)
			}
		})
	}
}

// A row's key can be a session token.
func TestTextShowsAWholeKeyOnlyOnRequest(t *testing.T) {
	whole := []string{"t.v: 0123456789"}
	for listsAll, want := range map[bool][]string{false: {"t.v: 01234567…"}, true: whole} {
		c := censusOfValues(t, &Census{ListsAll: listsAll}, bareCiphertext(t), archive)
		c.Finish()
		for _, l := range []Listing{c.Counts[0].Rows, c.Kinds.Archives} {
			if !slices.Equal(l.Shown, want) {
				t.Errorf("with ListsAll %t, the text shows %q, want %q", listsAll, l.Shown, want)
			}
			if !slices.Equal(l.Names, whole) {
				t.Errorf("with ListsAll %t, JSON has %q, want %q", listsAll, l.Names, whole)
			}
		}
	}
}
