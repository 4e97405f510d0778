package migrate

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// Cancelling a wait for the database counts as an interruption, not as a database failure.
func TestTableInterrupted(t *testing.T) {
	if err := tableError(fmt.Errorf("reading: %w", context.Canceled)); clierr.ExitCode(err) != clierr.ExitInterrupted {
		t.Errorf("tableError() returned %v; want an interruption", err)
	}
}

// A migration reads a table's rows in primary key order, and can resume only in the same order. The header of its
// journal (its progress file) must therefore record that order, here a collation. It must also record the options of
// the migration method.
func TestTableHeader(t *testing.T) {
	f := &runFlags{}
	f.table.spec.Table = "keys"
	method := &transfer{name: "native", options: map[string]string{"map": "* => *"}}
	h := f.header(method)
	f.table.record(h.Options, "text in collation C")
	if h.Options["order of keys"] != "text in collation C" || h.Options["map"] != "* => *" {
		t.Errorf("the options are %v, want the order of the keys and the mapping", h.Options)
	}
	if !journal.IsTableRun(h) {
		t.Errorf("the header %+v is not recognized as a run over a table", h)
	}
}

// When a table migration resumes, its flags default to the values in its journal (its progress file). A flag that
// contradicts the journal is a usage error.
func TestTableFlagsMustMatchTheJournal(t *testing.T) {
	ran := tableFlags{
		key: []string{"tenant", "id"}, entries: []string{"row=id", "a,b=tenant"},
		spec: table.Spec{Table: "keys", Blob: "wrapped", Where: "id > 1"},
	}
	h := journal.Header{Input: "keys of db", Options: map[string]string{}}
	ran.record(h.Options, "")
	want := table.Spec{
		Table: "keys", Key: "tenant,id", Blob: "wrapped", Where: "id > 1",
		Entries: []table.ContextEntry{{Name: "a,b", Column: "tenant"}, {Name: "row", Column: "id"}},
	}
	for _, f := range []tableFlags{{}, ran, {key: []string{"tenant,id"}}} {
		if err := f.applyHeader(h); err != nil || !reflect.DeepEqual(f.spec, want) {
			t.Errorf("got %+v, %v; want %+v", f.spec, err, want)
		}
	}
	for wantErr, f := range map[string]tableFlags{
		`--table: the run used --table "keys"`:            {spec: table.Spec{Table: "other"}},
		`--key: the run used --key "tenant,id"`:           {key: []string{"id"}},
		`--column: the run used --column "wrapped"`:       {spec: table.Spec{Table: "keys", Blob: "name"}},
		"--context-column: the run did not use this flag": {spec: table.Spec{Context: "sealed_in"}},
		"--context-from: the run used":                    {entries: []string{"row=id"}},
		"--to-column: the run did not use this flag":      {spec: table.Spec{To: "target"}},
		`--where: the run used --where "id > 1"`:          {spec: table.Spec{Where: "id > 2"}},
	} {
		if err := f.applyHeader(h); clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("got %v; want %s", err, wantErr)
		}
	}
}
