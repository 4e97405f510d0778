package auditlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"meridian/store/storetest/must"
)

// The hash and CRC of goldenLine were computed by independent implementations.
const goldenLine = `{"line":"hz.1.6469736b.abc/uses/1","time":"2026-12-25T08:00:00.000000Z","node":"hz.1","event":"use","text":"x","hash":"GQOKq0vr6ml6ltQehjScQkqRg29dySJ4qjFWhA2QJ4E=","crc":"63547ba0"}` + "\n"

// A record must be encoded exactly as goldenLine, and be parsed back. A flipped bit in any byte, or a cut at any length,
// must make parsing fail.
func TestRecordMatchesTheSpecifiedFormat(t *testing.T) {
	s := Stream{"hz.1.6469736b.abc", Uses}
	at := time.Date(2026, 12, 25, 8, 0, 0, 0, time.UTC)
	text := append((&headerFormatter{stream: s, node: "hz.1"}).appendTo(nil, 1, at), useEvent("x")...)
	hashed, hash := len(text), GroupHash(Hash{}, text)
	text = appendHash(text, hash)
	text = appendCRC(text, text)
	if string(text) != goldenLine {
		t.Fatalf("the record is %s; want %v", text, goldenLine)
	}
	l, err := ParseRecord(text)
	if want := (Record{s, 1, at, useEvent("x"), hash, hashed}); err != nil || !reflect.DeepEqual(l, want) {
		t.Errorf("ParseRecord returned %+v, %v; want %+v and no error", l, err, want)
	}
	if got := NodeOf(s.Chain); got != "hz.1" {
		t.Errorf("the chain's node is %q; want hz.1", got)
	}
	for i := range text {
		changed := slices.Clone(text)
		changed[i] ^= 1
		if _, err := ParseRecord(changed); err == nil {
			t.Errorf("ParseRecord accepted a record with a flipped bit in byte %d", i)
		}
		if _, err := ParseRecord(text[:i]); !errors.Is(err, ErrTruncated) {
			t.Errorf("cut at %d: %v; want ErrTruncated", i, err)
		}
	}
}

func signedCheckpoints(tb testing.TB) []Checkpoint {
	at := time.Date(2026, 12, 25, 8, 0, 0, 0, time.UTC)
	all := []Checkpoint{
		{Stream: Stream{"a.6469736b.abc", Changes}, LastRecord: 9, Hash: Hash{1}, Time: at,
			LastSubstantive: 7, Members: []string{"a", "b"}},
		{Stream: Stream{"a.6469736b.abc", Uses}, LastRecord: 3, Hash: Hash{2}, Time: at,
			RemovalReason: RemovedDiskFull, Until: at.Add(-time.Hour), Members: []string{}},
	}
	for i := range all {
		var err error
		all[i], err = testKey(tb, 1).SignCheckpoint(all[i])
		must.OK(tb, err)
	}
	return all
}

func TestCheckpointFilesTolerateChangedWhitespaceButNoOtherChange(t *testing.T) {
	want := signedCheckpoints(t)
	file := string(FormatCheckpoints(want))
	for _, text := range []string{
		file,
		"\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"),
		"\n" + strings.TrimSpace(file),
		strings.ReplaceAll(file, "\n", " \n  "),
	} {
		if got, err := ParseCheckpoints([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: ParseCheckpoints returned %+v, %v; want %+v and no error", text, got, err, want)
		}
	}

	// A flipped bit anywhere in the signed text, which ends at the blank line, makes a checkpoint invalid.
	note := want[0].Note
	for i := range strings.Index(note, "\n\n") {
		if _, err := ParseCheckpoint(note[:i] + string(note[i]^1) + note[i+1:]); !errors.Is(err, ErrInvalidCheckpoint) {
			t.Errorf("byte %d changed: %v; want ErrInvalidCheckpoint", i, err)
		}
	}

	// If the file is cut within the second checkpoint, the first is still returned, with an error.
	if got, err := ParseCheckpoints([]byte(file[:len(file)-120])); len(got) != 1 || !errors.Is(err, ErrInvalidCheckpoint) {
		t.Errorf("a truncated file gave %d checkpoints and %v; want 1 and ErrInvalidCheckpoint", len(got), err)
	}
}

// FuzzTrail parses any text as an audit record and as a file of checkpoints. It also checks that Quote turns the text
// into a JSON string without control characters.
func FuzzTrail(f *testing.F) {
	f.Add(goldenLine)
	f.Add(string(FormatCheckpoints(signedCheckpoints(f))))
	f.Add("\"\\\n\x00\x1b[2J\x7f\u0085\u2028\u202e\xff é 😀")
	f.Fuzz(func(t *testing.T, text string) {
		if l, err := ParseRecord([]byte(text)); err == nil && (l.Number == 0 || l.HashedBytes > len(text)) {
			t.Errorf("ParseRecord accepted %+v; want a number above 0, and HashedBytes within the record", l)
		}
		all, _ := ParseCheckpoints([]byte(text))
		if again, err := ParseCheckpoints(FormatCheckpoints(all)); err != nil || len(again) != len(all) {
			t.Errorf("%d of %d checkpoints are read again: %v", len(again), len(all), err)
		}
		var back string
		quoted := Quote(nil, text)
		if err := json.Unmarshal(quoted, &back); err != nil || back != string([]rune(text)) {
			t.Errorf("%q is quoted as %s, which decodes to %q, %v", text, quoted, back, err)
		}
		if bytes.ContainsFunc(quoted, unicode.IsControl) {
			t.Errorf("%q is quoted as %q, which has a control character", text, quoted)
		}
	})
}
