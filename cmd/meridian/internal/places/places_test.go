package places

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate/table"
	"meridian/crypto"
)

var testTables = []*table.SearchedTable{
	{Name: "public.orders", Columns: []string{"dek", "doc"}, Spec: table.Spec{Table: "public.orders"}},
	{Name: "public.jobs", Columns: []string{"dek"}, Spec: table.Spec{Table: "public.jobs"}},
	{Name: "old.jobs", Columns: []string{"dek"}, Spec: table.Spec{Table: "old.jobs"}},
}

// resolved returns a file whose entries are ready for a run.
func resolved(entries ...string) (*File, error) {
	f, err := parse([]byte("places:\n- " + strings.Join(entries, "\n- ")))
	if err != nil {
		return nil, err
	}
	return f, errors.Join(f.CheckComplete(), f.Resolve(testTables))
}

func mustResolve(t *testing.T, entries ...string) *File {
	t.Helper()
	f, err := resolved(entries...)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

const (
	plainEntry = "{table: orders, key: id, column: dek}"
	arrayEntry = `{table: orders, key: id, column: doc, extract: "doc->{i}->>'k'", context-from: ["n=doc->{i}->>'n'"]}`
)

func TestMistakesInAFileAreNamed(t *testing.T) {
	for want, entries := range map[string][]string{
		"contxt":                      {"{table: orders, key: id, column: dek, contxt: [a=b]}"},
		"twice":                       {"{table: orders, key: id, column: dek, column: doc}"},
		"table and column":            {"{key: id, column: dek}"},
		"cannot have a where":         {"{table: orders, column: dek, where: id = 1, leave-because: hold}"},
		"takes a reason":              {"{table: orders, key: id, column: dek, leave-because: false}"},
		"key is required":             {"{table: orders, column: dek}"},
		"delete the todo: add it":     {"{table: orders, key: id, column: dek, todo: add it}"},
		"YAML starts a comment":       {"table: orders\n  key: id\n  column: doc\n  extract: doc #>> '{k}'"},
		"does not read this column":   {"{table: rders, key: id, column: dek}"},
		"several schemas":             {"{table: jobs, key: id, column: dek}"},
		"orders.dek): place 1 lists":  {plainEntry, "{table: public.orders, key: id, column: dek}"},
		"orders.doc): place 1 lists ": {arrayEntry, "{table: orders, column: doc, leave-because: it expires}"},
	} {
		if _, err := resolved(entries...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", entries, err, want)
		}
	}
}

func FuzzFile(f *testing.F) {
	f.Add(plainEntry)
	f.Add(arrayEntry + "\n- {table: old.jobs, column: dek, leave-because: x, todo: y}\nexclude: [logs.*]")
	f.Fuzz(func(t *testing.T, entry string) {
		file, err := resolved(entry)
		if err != nil {
			return
		}
		for _, e := range file.Places {
			if e.column == "" || !e.IsLeft() && (e.Key == "" || e.Todo != "") {
				t.Errorf("accepted %+v, which cannot run", e)
			}
		}
	})
}

func TestArrayIsCoveredUpToItsLastCiphertext(t *testing.T) {
	header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: "east"}
	header.KeyID = crypto.NewKeyID()
	header.VersionID = crypto.NewVersionID()
	element := `{"k":"` + base64.StdEncoding.EncodeToString(header.EmptyBlob()) + `"}`
	s := NewSurvey(mustResolve(t, arrayEntry))
	s.Measure("public.orders.doc", []byte(`[`+element+`, {}, null, `+element+`, {"k":"`+strings.Repeat("text ", 40)+`"}]`))
	s.Measure("public.orders.doc", []byte(`[`+element+`]`))
	s.Count("public.orders.doc", 3, true)
	runs := s.Pending()
	if len(runs) != 4 {
		t.Fatalf("got %d runs, want 4", len(runs))
	}
	got := []string{runs[3].Name(), runs[3].Extract, runs[3].ContextFrom[0]}
	if want := []string{"public.orders.doc[3]", "doc->3->>'k'", "n=doc->3->>'n'"}; !slices.Equal(got, want) {
		t.Errorf("the last run has %q, want %q", got, want)
	}
}

func TestVerdictPassesOnlyWhatTheFileLeaves(t *testing.T) {
	file := mustResolve(t, plainEntry, "{table: old.jobs, column: dek, leave-because: it expires}")
	for column, want := range map[string]string{
		"public.orders.dek": "public.orders.dek is left with 2 ciphertexts",
		"public.jobs.dek":   "the file lacks public.jobs.dek",
		"old.jobs.dek":      "",
	} {
		s := NewSurvey(file)
		s.Count("public.orders.doc", 5, false)
		s.Count(column, 2, true)
		if err := s.Verdict(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", column, err, want)
		}
	}
}

// The application keeps running between a plan's census and its read of a table.
func TestPlanFailsOnlyForCiphertextsThatBothCensusesCount(t *testing.T) {
	file := mustResolve(t, plainEntry)
	for name, c := range map[string]struct {
		planned, later int64
		unread         error
		wantCensuses   int
		wantPass       bool
	}{
		"all planned":            {planned: 10, wantPass: true},
		"one deleted":            {planned: 9, later: 9, wantCensuses: 1, wantPass: true},
		"all deleted":            {wantCensuses: 1, wantPass: true},
		"one not selected":       {planned: 9, later: 10, wantCensuses: 1},
		"later census has a gap": {planned: 9, unread: os.ErrPermission, wantCensuses: 1},
	} {
		s := NewSurvey(file)
		s.Count("public.orders.dek", 10, true)
		s.Plan(file.Places[0], c.planned)
		censuses := 0
		err := s.Recount(func() (*Survey, error) {
			censuses++
			later := NewSurvey(file)
			later.Count("public.orders.dek", c.later, true)
			later.Unread = c.unread
			return later, nil
		})
		if err != nil || censuses != c.wantCensuses {
			t.Errorf("%s: %d further censuses, %v; want %d", name, censuses, err, c.wantCensuses)
		}
		if err := s.Verdict(); (err == nil) != c.wantPass {
			t.Errorf("%s: the verdict is %v; want it to pass: %t", name, err, c.wantPass)
		}
	}
}

// busyDatabase always has a ciphertext to move in public.orders.dek.
type busyDatabase struct {
	file          *File
	outcome       Outcome
	surveys, runs int
}

func (d *busyDatabase) Survey() (*Survey, error) {
	d.surveys++
	s := NewSurvey(d.file)
	s.Count("public.orders.dek", 1, true)
	return s, nil
}

func (d *busyDatabase) Run(Entry, int, int) (Outcome, error) {
	d.runs++
	return d.outcome, nil
}

func TestMoveEndsWithACensusAndRepeatsOnlyWhatMayHelp(t *testing.T) {
	for outcome, want := range map[Outcome]int{{Moved: 1}: 3, {Moved: 1, HasFailed: true}: 3, {HasFailed: true}: 1} {
		d := &busyDatabase{file: mustResolve(t, plainEntry), outcome: outcome}
		s, err := Move(d)
		if err != nil || s.Verdict() == nil || d.runs != want || d.surveys != want+1 {
			t.Errorf("%+v: %d runs and %d censuses, %v; want %d runs, one more census and a failed verdict",
				outcome, d.runs, d.surveys, err, want)
		}
	}
}

// A kill can leave an empty journal, which must not stop later commands. One that cannot be read may hold undo records.
func TestJournalsKeepTheirOrderAndWhatMayHaveChangedRows(t *testing.T) {
	dir := t.TempDir()
	var paths []string
	for i, text := range []string{"corrupt", "", "corrupt"} {
		start, err := Start(dir, time.Date(2030-i, 1, 1, 0, 0, 0, 0, time.UTC)) // the clock goes back
		if err != nil {
			t.Fatal(err)
		}
		path, err := start.Next(Entry{column: "a/b c"})
		if err := errors.Join(err, os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := Lock(filepath.Dir(path)); err == nil {
			t.Error("a rollback of one start can overlap with a run")
		}
		start.Close()
		if _, err := Start(filepath.Dir(path), time.Now()); err == nil {
			t.Error("a start can be inside another, where a rollback would take it out of order")
		}
		paths = append(paths, path)
	}
	if got, err := Journals(dir); err != nil || !slices.Equal(got, []string{paths[0], paths[2]}) {
		t.Errorf("got %q, %v; want the first and the last of %q", got, err, paths)
	}
	for i, want := range []bool{false, true} {
		if got, err := RemoveIfUnchanged(paths[i]); got != want || err != nil {
			t.Errorf("%s: removed is %t, %v; want %t", paths[i], got, err, want)
		}
	}
	if err := os.Rename(paths[0], paths[0]+".undo"); err != nil {
		t.Fatal(err)
	}
	if got, err := Journals(dir); err == nil {
		t.Errorf("got %q; want an error for the undo file without a journal", got)
	}
}
