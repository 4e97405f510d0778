package program

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
)

// scriptedProgram is a stand-in for the user's program that reads and writes rows. It records its input, and responds
// to each write with the next line of the file "responses".
const scriptedProgram = `#!/bin/sh
cd "$(dirname "$0")" || exit 9
case $1 in
read) cat rows ;;
swap)
	while read -r line && IFS= read -r response <&3; do
		printf '%s\n' "$line" >>received
		printf '%s\n' "$response"
	done 3<responses
	;;
esac
`

// rowWith returns the JSON of the row with id 7, with the given ciphertext and any further JSON fields.
func rowWith(blob, fields string) string {
	return fmt.Sprintf(`{"id":7, "ciphertext":"%s"%s}`, base64.StdEncoding.EncodeToString([]byte(blob)), fields)
}

// runSwap runs a migration that writes through the store's program with compare-and-swap. It returns the counts and the
// failed rows.
func (s *store) runSwap() (counts journal.Counts, failures []journal.Failure, err error) {
	cfg := s.config(nil)
	cfg.Store.(*Exec).Swap = &Swap{Method: cfg.Method}
	cfg.Failed = func(found []journal.Failure) { failures = append(failures, found...) }
	last, err := migrate.Run(s.t.Context(), cfg)
	return last.Counts, failures, err
}

// newScriptedStore returns a store with two rows: row 6 needs no move, and row 7 does. Its program responds to each write
// with the next of the responses.
func newScriptedStore(t *testing.T, responses ...string) *store {
	s := newStore(t, 0)
	s.put("program", scriptedProgram)
	s.put("rows", `{"id":6,"ciphertext":"a2VwdA=="}`+"\n"+rowWith("blob old", "")+"\r\n")
	s.put("responses", strings.Join(responses, "\n")+"\n")
	return s
}

// A migration writes row 7 through the user's program with compare-and-swap. Each case gives the program's responses,
// the expected number of moved rows, and the row's expected error code, if any.
//
// The program responds "written", "deleted", or "changed" with the current row. After "changed", the migration
// re-encrypts the current row and writes again, unless that row is already under the new key. A second "changed", a
// "deleted" or an unusable response fails the row.
func TestSwapOutcomes(t *testing.T) {
	const written, changed = "7\twritten", "7\tchanged\t"
	newer := changed + rowWith("blob new", "")
	for _, c := range []struct {
		name      string
		responses []string
		moved     int64
		code      string
	}{
		{"unchanged", []string{written}, 1, ""},
		{"changed once", []string{newer, written}, 1, ""},
		{"changed twice", []string{newer, changed + rowWith("blob 3", "")}, 0, rowfile.CodeChanged},
		{"changed, then deleted", []string{newer, "7\tdeleted"}, 0, rowfile.CodeChanged},
		{"under the new key", []string{changed + rowWith("kept", "")}, 0, ""},
		{"long", []string{changed + rowWith("kept", strings.Repeat(" ", 70_000))}, 0, ""},
		{"retried by the program", []string{changed + rowWith(reversed("blob old"), "")}, 1, ""},
		{"deleted", []string{"7\tdeleted"}, 0, rowfile.CodeChanged},
		{"cleared", []string{changed + `{"id":7,"ciphertext":null}`}, 0, rowfile.CodeNoBlob},
		{"no row", []string{"7\tchanged"}, 0, rowfile.CodeChanged},
		{"empty row", []string{changed}, 0, rowfile.CodeChanged},
		{"malformed row", []string{changed + "{"}, 0, rowfile.CodeChanged},
		{"another row", []string{changed + `{"id":6,"ciphertext":"a2VwdA=="}`}, 0, rowfile.CodeChanged},
		{"rejected", []string{"7\twritten in part"}, 0, CodeNotWritten},
	} {
		counts, failures, err := newScriptedStore(t, c.responses...).runSwap()
		code := ""
		if len(failures) == 1 && failures[0].ID == "7" {
			code = failures[0].Code
		}
		if err != nil || counts.Moved != c.moved || code != c.code {
			t.Errorf("%s: got %+v, %+v, %v; want %d moved and code %q", c.name, counts, failures, err, c.moved, c.code)
		}
	}
}

// Each write sends the program both the old and the new row. After the program reports a concurrent change, the retry
// must send the changed row as the old one.
func TestSwapSendsTheRowThatItReplaces(t *testing.T) {
	s := newScriptedStore(t, "7\tchanged\t"+rowWith("blob new", `,"n":2`), "7\twritten")
	if _, _, err := s.runSwap(); err != nil {
		t.Fatal(err)
	}
	line := func(blob, fields string) string {
		moved := rowWith(reversed(blob), fields+`,"from":"a/k/v","status":"moved"`)
		return `{"old":` + rowWith(blob, fields) + `,"new":` + moved + "}\n"
	}
	want := line("blob old", "") + line("blob new", `,"n":2`)
	got, err := os.ReadFile(filepath.Join(s.dir, "received"))
	if err != nil || string(got) != want {
		t.Errorf("the program received\n%s(%v); want\n%s", got, err, want)
	}
}

// A run stops without knowing whether its last write succeeded. The user's program first reports that row 7 has
// changed, so the run retries the write. The program exits before it acknowledges that retry. The resumed run finds row
// 7 already moved. It must count the row as kept, like row 6, which never needed a move, and not as failed.
func TestSwapResumesAfterACrashBetweenItsAttempts(t *testing.T) {
	s := newScriptedStore(t, "7\tchanged\t"+rowWith("blob new", ""))
	if counts, _, err := s.runSwap(); err == nil || counts.Moved != 0 {
		t.Fatalf("the first start returned %+v, %v; want an error and no moved row", counts, err)
	}
	// The resumed run still reads the old row. When it writes, the program reports that the row already holds the
	// ciphertext from the first run's unacknowledged retry.
	s.put("responses", "7\tchanged\t"+rowWith(reversed("blob new"), "")+"\n")
	if counts, _, err := s.runSwap(); err != nil || counts != (journal.Counts{Kept: 2}) {
		t.Errorf("the second start returned %+v, %v; want two kept rows", counts, err)
	}
}

// A run with compare-and-swap fails if the program has no swap subcommand, or acknowledges a row with only its id, as a
// plain write does.
func TestSwapRejectsAProgramThatDoesNotCompare(t *testing.T) {
	for want, s := range map[string]*store{
		"swap exited before it acknowledged": newStore(t, 1),
		"with only its id":                   newScriptedStore(t, "7"),
	} {
		if counts, _, err := s.runSwap(); err == nil || !strings.Contains(err.Error(), want) || counts.Moved != 0 {
			t.Errorf("the run returned %+v, %v; want no moved row, and an error with %q", counts, err, want)
		}
	}
}
