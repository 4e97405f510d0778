package migrate

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/table"
)

// Who ends a command while it waits for a table has interrupted it, and the database has not failed.
func TestTableInterrupted(t *testing.T) {
	if err := tableError(fmt.Errorf("reading: %w", context.Canceled)); clierr.ExitCode(err) != clierr.ExitInterrupted {
		t.Errorf("tableError() returned %v; want exit code clierr.ExitInterrupted", err)
	}
}

// What decides about the order of the keys is part of what makes a run the one that it is.
func TestTableHeader(t *testing.T) {
	f := &runFlags{}
	f.table.spec.Table = "keys"
	h := f.tableHeader("postgres://host/db keys", "text in collation C", &transfer{name: "native", options: map[string]string{"map": "* => *"}})
	if h.Options["order of keys"] != "text in collation C" || h.Options["map"] != "* => *" || !journal.IsTableRun(h) {
		t.Errorf("tableHeader() returned %+v; "+
			`want h.Options["order of keys"] = "text in collation C", h.Options["map"] = "* => *" and `+
			"journal.IsTableRun(h) = true", h)
	}
}

// Whoever names another table to verify than the journal has is told, and gets no answer about the journal's.
func TestTableOfAJournal(t *testing.T) {
	ran := tableFlags{spec: table.Spec{Table: "keys", Key: "id", Blob: "wrapped", Where: "id > 1"}}
	h := journal.Header{Input: "keys of db", Options: ran.options()}
	want := table.Spec{Table: "keys", Key: "id", Blob: "wrapped"} // what was moved decides, and no condition
	for _, given := range []table.Spec{{}, ran.spec, {Blob: "wrapped"}} {
		f := tableFlags{spec: given}
		if err := f.applyHeader(h); err != nil || f.spec != want {
			t.Errorf("%+v: f.spec, err = %+v, %v; want %+v and no error", given, f.spec, err, want)
		}
	}
	for says, given := range map[string]table.Spec{
		`--table: the run used --table "keys"`:            {Table: "other"},
		`--key: the run used --key "id"`:                  {Key: "name"},
		`--column: the run used --column "wrapped"`:       {Table: "keys", Blob: "name"},
		"--context-column: the run did not use this flag": {Context: "sealed_in"},
		"--to-column: the run did not use this flag":      {To: "target"},
		`--where: the run used --where "id > 1"`:          {Where: "id > 2"},
	} {
		f := tableFlags{db: "env://DB", spec: given}
		_, err := f.openFromHeader(t.Context(), h)
		if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), says) {
			t.Errorf("%+v: %v, want %s", given, err, says)
		}
	}
}
