//go:build databases

package table

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/migrate/undo"
)

// unsupportedCase is a table that cannot be migrated, and the text of the expected error.
type unsupportedCase struct {
	columns string
	spec    Spec
	wantErr string
}

// In both databases, Open rejects a table that it cannot migrate safely, and says why. Each case has the table's
// columns, the Spec that is opened, and a part of the expected error.
func TestUnsupportedTablesAreRejected(t *testing.T) {
	plain := Spec{Table: "fit", Key: "id", Blob: "b"}
	with := func(change func(*Spec)) Spec {
		s := plain
		change(&s)
		return s
	}
	common := []unsupportedCase{
		{"id int, b text", plain, "no unique index consists of exactly (id)"},
		{"id int, k int PRIMARY KEY, b text", plain, "try --key k"},
		{"id int, k int, b text, PRIMARY KEY (id, k)", plain, "try --key id,k"},
		{"id int, k int, b text, UNIQUE (id, k)", with(func(s *Spec) { s.Key = "id,k" }), `"id" is nullable`},
		{"id int PRIMARY KEY, k int, b text", with(func(s *Spec) { s.Key = "id,k" }), "exactly (id, k)"},
		{
			"id int PRIMARY KEY, b text, c date",
			with(func(s *Spec) { s.Entries = []ContextEntry{{Name: "on", Column: "c"}} }),
			`column "c" is of type date`,
		},
		{
			"id int PRIMARY KEY, b text",
			with(func(s *Spec) { s.Entries = []ContextEntry{{Name: "on", Column: "c"}} }),
			`there is no column "c"`,
		},
		{"id int UNIQUE, b text", plain, "is nullable"},
		{"id int PRIMARY KEY, b int", plain, "want"},
		{"id float PRIMARY KEY, b text", plain, `key column "id" is of type float`},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Key = "nr" }), `there is no column "nr"; the columns are b, id`},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Blob = "blob" }), `there is no column "blob"`},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Context = "c" }), `there is no column "c"`},
		{"id int PRIMARY KEY, b text, c int", with(func(s *Spec) { s.Context = "c" }), `column "c" is of type int`},
		{"id int PRIMARY KEY, b text, c int", with(func(s *Spec) { s.To = "c" }), `column "c" is of type int`},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Where = "id >" }), "invalid condition: "},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Where = "id > 1) OR (id < 5" }), "invalid condition: "},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Where = "id > 1 ORDER BY id" }), "invalid condition: "},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Where = "id > 1; DROP TABLE fit" }), "invalid condition: "},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Table = "nowhere.fit" }), "there is no table"},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Table = "fit; DROP TABLE fit" }), "there is no table"},
		{"id int PRIMARY KEY, b text", with(func(s *Spec) { s.Table = "a.b.c" }), "at most two parts"},
		{"id int PRIMARY KEY, b text, g text GENERATED ALWAYS AS ('x') STORED", with(func(s *Spec) { s.Blob = "g" }), "is generated"},
	}
	for name, s := range servers(t) {
		for _, c := range common {
			t.Run(name+" "+c.wantErr, func(t *testing.T) {
				s.create(t, "fit", c.columns)
				s.wantUnsupported(t, c.spec, c.wantErr)
			})
		}
	}
}

// wantUnsupported checks that Open rejects the table with an error that contains wantErr.
func (s *server) wantUnsupported(t *testing.T, spec Spec, wantErr string) {
	t.Helper()
	source, err := ParseSource(s.url)
	if err != nil {
		t.Fatal(err)
	}
	table, err := Open(t.Context(), source, spec)
	if err == nil {
		table.Close()
		t.Fatalf("Open succeeded; want %q", wantErr)
	}
	if !errors.Is(err, ErrUnsupported) && !errors.Is(err, ErrNoTable) || !strings.Contains(err.Error(), wantErr) {
		t.Errorf("got %v, want ErrUnsupported or ErrNoTable with %q", err, wantErr)
	}
}

// Open rejects tables with PostgreSQL features that a migration cannot handle. Each case has the table's columns, an
// optional further statement, and a part of the expected error.
func TestUnsupportedPostgresTablesAreRejected(t *testing.T) {
	s := servers(t)["postgres"]
	spec := Spec{Table: "fit", Key: "id", Blob: "b"}
	for _, c := range []struct{ columns, more, wantErr string }{
		{"id int NOT NULL, b text, UNIQUE (id) DEFERRABLE", "", "no unique index"},
		{"id int NOT NULL, b text", "CREATE UNIQUE INDEX ON fit (id) WHERE id > 5", "no unique index"},
		{"id text NOT NULL, b text", "CREATE UNIQUE INDEX ON fit (lower(id))", "no unique index"},
		{"id int PRIMARY KEY, b text", "ALTER TABLE fit ALTER b TYPE varchar(9)[] USING ARRAY[b]", "is of type _varchar"},
		{"id int PRIMARY KEY, b char(400)", "", "is of type bpchar"},
		{"id text GENERATED ALWAYS AS (md5(b)) STORED PRIMARY KEY, b text", "", "is generated from other columns"},
	} {
		t.Run(c.wantErr+c.columns, func(t *testing.T) {
			s.create(t, "fit", c.columns)
			if c.more != "" {
				s.exec(t, c.more)
			}
			s.wantUnsupported(t, spec, c.wantErr)
		})
	}
	s.create(t, "fit", "id int PRIMARY KEY, b text")
	s.exec(t, "CREATE VIEW fit_view AS SELECT * FROM fit")
	t.Cleanup(func() { s.exec(t, "DROP VIEW IF EXISTS fit_view") })
	s.wantUnsupported(t, Spec{Table: "fit_view", Key: "id", Blob: "b"}, "is not a table")
	// If the name differs from the table's only in case, the error points that out.
	s.wantUnsupported(t, Spec{Table: "Fit", Key: "id", Blob: "b"}, "lower case")
	s.exec(t, "DROP VIEW fit_view")
	// Row-level security could hide rows from the migration.
	s.exec(t, "ALTER TABLE fit ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
	s.asUser(t, "mover", "GRANT SELECT, UPDATE ON fit TO mover").wantUnsupported(t, spec, "row-level security")
}

func TestAutoIncrementKeysAreSupported(t *testing.T) {
	for name, s := range servers(t) {
		key := map[string]string{
			"postgres": "id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
			"mysql":    "id int AUTO_INCREMENT PRIMARY KEY",
		}[name]
		s.create(t, "counted", key+", b text")
		s.open(t, Spec{Table: "counted", Key: "id", Blob: "b"})
	}
}

// Open rejects views, and tables with MySQL features that a migration cannot handle. Each case has the table's columns,
// an optional further statement, and a part of the expected error.
func TestUnsupportedMySQLTablesAreRejected(t *testing.T) {
	s := servers(t)["mysql"]
	spec := Spec{Table: "fit", Key: "id", Blob: "b"}
	for _, c := range []struct{ columns, more, wantErr string }{
		{"id varchar(99) NOT NULL, b text, UNIQUE (id(5))", "", "no unique index"},
		{"id int PRIMARY KEY, b varbinary(300)", "ALTER TABLE fit ENGINE = MyISAM", "which has no transactions"},
		{"id int PRIMARY KEY, b binary(200)", "", "is of type binary"},
		{"id varchar(40) AS (md5(b)) STORED UNIQUE, b text", "", "is generated from other columns"},
	} {
		t.Run(c.wantErr+c.columns, func(t *testing.T) {
			s.create(t, "fit", c.columns)
			if c.more != "" {
				s.exec(t, c.more)
			}
			s.wantUnsupported(t, spec, c.wantErr)
		})
	}
	s.create(t, "fit", "id int PRIMARY KEY, b text")
	s.exec(t, "CREATE VIEW fit_view AS SELECT * FROM fit")
	t.Cleanup(func() { s.exec(t, "DROP VIEW fit_view") })
	s.wantUnsupported(t, Spec{Table: "fit_view", Key: "id", Blob: "b"}, "is not a table")
}

// asUser creates a database user and runs the given GRANT statement. It returns a copy of the server whose URL logs in
// as that user.
func (s *server) asUser(t *testing.T, user, grant string) *server {
	t.Helper()
	other := *s
	if s.quote == postgresQuote {
		s.exec(t, "CREATE ROLE "+user+" LOGIN")
		other.url = strings.Replace(s.url, "meridian@", user+"@", 1)
		t.Cleanup(func() { s.exec(t, "DROP OWNED BY "+user); s.exec(t, "DROP ROLE "+user) })
	} else {
		s.exec(t, "CREATE USER "+user+"@localhost")
		other.url = strings.Replace(s.url, "root@", user+"@", 1)
		t.Cleanup(func() { s.exec(t, "DROP USER "+user+"@localhost") })
	}
	s.exec(t, grant)
	return &other
}

// A binary log of statements forbids locking reads and writes in READ COMMITTED.
func TestBinaryLogOfStatements(t *testing.T) {
	s := servers(t)["mysql"]
	s.createWithTextKeys(t, "logged", 2)
	logged := *s
	logged.url += "&binlog_format=STATEMENT&sql_log_bin=1"
	table := logged.open(t, Spec{Table: "logged", Key: "id", Blob: "b"})
	if err := table.CheckWritable(t.Context()); err != nil {
		t.Fatal(err)
	}
	c := change{Change: undo.Change{Key: "k000001", Before: []byte("abc"), After: []byte("new")}}
	if results, err := table.swapAll(t.Context(), []change{c}, true); err != nil || !results[0].applied {
		t.Errorf("the write: %+v, %v; want it applied", results, err)
	}
}

// Missing privileges are found before a run starts. UPDATE on the ciphertext column alone is enough to write.
func TestPrivilegesAreCheckedUpFront(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.create(t, "rights", "id int PRIMARY KEY, b text")
			to := "mover"
			if name == "mysql" {
				to = "mover@localhost"
			}
			reader := s.asUser(t, "mover", "GRANT SELECT ON rights TO "+to)
			table := reader.open(t, Spec{Table: "rights", Key: "id", Blob: "b"})
			var dbErr *Error
			if err := table.CheckWritable(t.Context()); !errors.As(err, &dbErr) || !dbErr.Denied {
				t.Fatalf("with only SELECT: got %v, want a denial", err)
			}
			s.execGrantIn(t, dbErr)
			if err := table.CheckWritable(t.Context()); err != nil {
				t.Errorf("with UPDATE on the column: got %v, want no error", err)
			}
			stranger := s.asUser(t, "stranger", "SELECT 1")
			source, err := ParseSource(stranger.url)
			if err != nil {
				t.Fatal(err)
			}
			_, err = Open(t.Context(), source, Spec{Table: "rights", Key: "id", Blob: "b"})
			if !errors.As(err, &dbErr) && !errors.Is(err, ErrNoTable) {
				t.Errorf("without any privilege: got %v, want a database error or ErrNoTable", err)
			}
		})
	}
}

// The GRANT for a user who may not read the table is enough for a run.
func TestPlanNamesTheGrantForReading(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.create(t, "unread", "id int PRIMARY KEY, b text")
			to := "writer"
			if name == "mysql" {
				to = "writer@localhost"
			}
			writer := s.asUser(t, "writer", "GRANT INSERT ON unread TO "+to)
			source, err := ParseSource(writer.url)
			if err != nil {
				t.Fatal(err)
			}
			spec := Spec{Table: "unread", Key: "id", Blob: "b", ForPlan: true}
			_, err = Open(t.Context(), source, spec)
			s.execGrantIn(t, err)
			if err := writer.open(t, spec).CheckWritable(t.Context()); err != nil {
				t.Errorf("after the GRANT: got %v, want no error", err)
			}
		})
	}
}

// execGrantIn runs the GRANT statement with which an error ends.
func (s *server) execGrantIn(t *testing.T, err error) {
	t.Helper()
	_, grant, found := strings.Cut(fmt.Sprint(err), ": GRANT ")
	if !found {
		t.Fatalf("got %v, want an error with a GRANT", err)
	}
	s.exec(t, "GRANT "+grant)
}

// If the role may write but its transactions default to read-only, the error names that setting.
func TestReadOnlyByDefault(t *testing.T) {
	s := servers(t)["postgres"]
	s.create(t, "rights", "id int PRIMARY KEY, b text")
	mover := s.asUser(t, "mover", "GRANT SELECT, UPDATE ON rights TO mover")
	s.exec(t, "ALTER ROLE mover SET default_transaction_read_only = on")
	spec := Spec{Table: "rights", Key: "id", Blob: "b"}
	err := mover.open(t, spec).CheckWritable(t.Context())
	if !errors.Is(err, ErrUnsupported) {
		t.Fatalf("CheckWritable returned %v, want ErrUnsupported", err)
	}
	if !strings.Contains(err.Error(), "default_transaction_read_only") || strings.Contains(err.Error(), "replica") {
		t.Errorf("the error is %q; want it to name the setting, and not to blame a replica", err)
	}
	mover.url += "&default_transaction_read_only=off"
	if err := mover.open(t, spec).CheckWritable(t.Context()); err != nil {
		t.Errorf("with the setting turned off in the URL: %v", err)
	}
}

// Reads and writes use the index of the table's key column. No statement scans or sorts the whole table.
func TestStatementsUseTheIndex(t *testing.T) {
	for name, s := range servers(t) {
		for _, key := range []string{"bigint", "varchar(40)", "uuid"} {
			t.Run(name+" "+key, func(t *testing.T) {
				s.needType(t, key)
				s.create(t, "many", "id "+key+" PRIMARY KEY, b text, x text")
				value := map[string]string{
					"bigint":      "%s",
					"varchar(40)": "concat('k', %s)",
					"uuid":        "cast(concat('00000000-0000-4000-8000-', lpad(cast(%s as char(12)), 12, '0')) as uuid)",
				}[key]
				if name == "postgres" {
					s.exec(t, "INSERT INTO many SELECT "+fmt.Sprintf(value, "n")+", 'YWJj', repeat('x', 200) FROM generate_series(1, 50000) AS n")
					s.exec(t, "ANALYZE many")
				} else {
					s.exec(t, "INSERT INTO many SELECT "+fmt.Sprintf(value, "seq")+", 'YWJj', repeat('x', 200) FROM "+s.series(50000))
					s.exec(t, "ANALYZE TABLE many")
				}
				table := s.open(t, Spec{Table: "many", Key: "id", Blob: "b", Page: 100})
				row, err := table.Next(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, query := range table.plans(t, row.ID) {
					plan := s.explain(t, query.text, query.args...)
					for _, step := range []string{"Seq Scan on many", " ALL ", "filesort", "Sort"} {
						if strings.Contains(plan, step) {
							t.Errorf("the plan of %s has the step %q, want only index access:\n%s", query.text, step, plan)
						}
					}
				}
			})
		}
	}
}

type planned struct {
	text string
	args []any
}

// plans returns the SQL statements of a migration whose query plans the test checks.
func (t *Table) plans(tb testing.TB, key string) []planned {
	db := t.db.(*sqlDatabase)
	var all []planned
	add := func(text string, args []any, err error) {
		if err != nil {
			tb.Fatal(err)
		}
		all = append(all, planned{text, args})
	}
	add(db.pageQuery(pageRequest{rows: 100}, nil))
	add(db.pageQuery(pageRequest{after: &key, rows: 100}, nil))
	// These two statements need checking only on PostgreSQL. On MySQL they name the index to use.
	if p, ok := db.dialect.(*postgres); ok {
		add(p.findQuery([]string{key}, true))
		add(p.updateQuery([]change{{Change: undo.Change{Key: key, After: []byte("b")}}}))
	}
	return all
}

// explain returns the plan of a statement as text.
func (s *server) explain(t *testing.T, query string, args ...any) string {
	t.Helper()
	rows, err := s.db.QueryContext(t.Context(), "EXPLAIN "+query, args...)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		t.Fatal(err)
	}
	var plan strings.Builder
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new([]byte)
		}
		if err := rows.Scan(values...); err != nil {
			t.Fatal(err)
		}
		for _, v := range values {
			fmt.Fprintf(&plan, " %s ", *v.(*[]byte))
		}
		plan.WriteByte('\n')
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return plan.String()
}
