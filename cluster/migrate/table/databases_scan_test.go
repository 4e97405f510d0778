//go:build databases

package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// readAll reads a table to its end, or to the first error.
func readAll(ctx context.Context, table *Table) (rows []*rowfile.Row, err error) {
	for {
		row, err := table.Next(ctx)
		if err == io.EOF {
			return rows, nil
		}
		if err != nil {
			return rows, err
		}
		rows = append(rows, row)
	}
}

// wantKeys reads a table and fails the test unless it has this number of different keys.
func wantKeys(t *testing.T, table *Table, want int) []string {
	t.Helper()
	rows, err := readAll(t.Context(), table)
	var keys []string
	for _, row := range rows {
		keys = append(keys, row.ID)
	}
	if distinct := slices.Compact(slices.Sorted(slices.Values(keys))); err != nil || len(keys) != want || len(distinct) != want {
		t.Fatalf("read %d rows with %d keys, %v; want %d", len(keys), len(distinct), err, want)
	}
	return keys
}

// withURL returns the same server with more parameters in its URL.
func (s *server) withURL(parameters string) *server {
	other := *s
	other.url += "&" + parameters
	return &other
}

// A scan of a partitioned table with the primary key (k, n) must return each row once, and in the same order for every
// page size. Each case gives column k another type. The scan's database session has unusual date and time settings.
//
// The scan names the key columns in the opposite order, "n, k", so each row's id is a JSON array that starts with the
// value of column n. These ids must then work for finding, updating and restoring the rows.
func TestKeysOfSeveralColumns(t *testing.T) {
	all := servers(t)
	all["postgres"].exec(t, `CREATE TYPE "the %s tier" AS ENUM ('low', 'high')`)
	t.Cleanup(func() { all["postgres"].exec(t, `DROP TYPE "the %s tier"`) })
	moments := []string{"'2024-10-27 00:30:00.000001'", "'2024-10-27 01:30:00'", "'1999-01-02 03:04:05'"}
	for _, c := range []keyCase{
		{"postgres", "text", "", []string{`'a,"b'`, "''", `'["1"]'`}},
		{"postgres", "bytea", "", []string{`'\x00'`, `'\xff'`}},
		{"postgres", "date", "", []string{"'2024-01-02'", "'2024-02-01'", "'infinity'"}},
		{"postgres", "timestamp", "", moments},
		{"postgres", "timestamptz", "", append(moments, "'-infinity'")},
		{"postgres", "numeric", "", []string{"1.10", "-2", "12345678901234567890.1"}},
		{"postgres", "boolean", "", []string{"true", "false"}},
		{"postgres", `"the %s tier"`, "", []string{"'low'", "'high'"}},
		{"mysql", "varchar(20)", "", []string{`'a,"b'`, "''", `'["1"]'`}},
		{"mysql", "varbinary(20)", "", []string{"x'00'", "x'ff'"}},
		{"mysql", "date", "", []string{"'2024-01-02'", "'2024-02-01'"}},
		{"mysql", "datetime(6)", "", moments},
		{"mysql", "timestamp(6)", "", moments},
	} {
		t.Run(c.server+" "+c.key, func(t *testing.T) {
			s := all[c.server]
			partitions := map[string]string{"postgres": "HASH (n)", "mysql": "HASH (n) PARTITIONS 2"}[c.server]
			s.exec(t, "CREATE TABLE parts (k "+c.key+" NOT NULL, n int NOT NULL, b text, PRIMARY KEY (k, n)) PARTITION BY "+partitions)
			t.Cleanup(func() { s.exec(t, "DROP TABLE parts") })
			odd := s.withURL("parseTime=true&time_zone='%2B00:00'")
			if c.server == "postgres" {
				s.exec(t, "CREATE TABLE parts0 PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 0)")
				s.exec(t, "CREATE TABLE parts1 PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 1)")
				odd = s.withURL("timezone=Europe/Dublin&datestyle=German")
			}
			for _, value := range c.values {
				s.exec(t, fmt.Sprintf("INSERT INTO parts VALUES (%[1]s, 10, 'YWJj'), (%[1]s, 9, 'YWJj'), (%[1]s, 1, 'YWJj')", value))
			}
			var first []string
			for _, size := range []int{1, 2, 100} {
				table := odd.open(t, Spec{Table: "parts", Key: "n, k", Blob: "b", Page: size})
				table.window = size % 100 // limits the rows that a query examines to 1 or 2; 0 means no limit
				keys := wantKeys(t, table, 3*len(c.values))
				if first != nil && !slices.Equal(keys, first) || !strings.HasPrefix(keys[0], `["1",`) {
					t.Errorf("pages of %d: keys %q, and first %q; want the same, with n first", size, keys, first)
				}
				first = keys
			}
			if c.server == "postgres" {
				// Switch to the default session settings. A later rollback may run with those, and the ids must still
				// work.
				odd = s
			}
			swapEach(t, odd.open(t, Spec{Table: "parts", Key: "n,k", Blob: "b"}), first)
		})
	}
}

// Spec.Key is a comma-separated list of columns. But if a column is itself named "a,b2", the Key "a,b2" must mean that
// column.
func TestKeyColumnWithACommaInItsName(t *testing.T) {
	for _, s := range servers(t) {
		s.create(t, "comma", quoteName("a,b2", s.quote)+" int PRIMARY KEY, b text")
		s.exec(t, "INSERT INTO comma VALUES (1, 'YWJj')")
		swapEach(t, s.open(t, Spec{Table: "comma", Key: "a,b2", Blob: "b"}), []string{"1"})
	}
}

// The key's only unique index is hidden from MySQL's optimizer. Rows must still be found and written by that key.
func TestKeyWithAnInvisibleIndex(t *testing.T) {
	s := servers(t)["mysql"]
	hidden := map[bool]string{true: "IGNORED", false: "INVISIBLE"}[s.isMariaDB(t)]
	s.create(t, "hidden", "n int PRIMARY KEY, id int NOT NULL, b text, UNIQUE KEY (id) "+hidden)
	s.exec(t, "INSERT INTO hidden VALUES (1, 7, 'YWJj')")
	swapEach(t, s.open(t, Spec{Table: "hidden", Key: "id", Blob: "b"}), []string{"7"})
}

func TestTimestampKeyNeedsUTCInMySQL(t *testing.T) {
	s := servers(t)["mysql"]
	s.create(t, "fit", "id timestamp NOT NULL PRIMARY KEY, b text")
	s.withURL("time_zone='%2B02:00'").wantUnsupported(t, Spec{Table: "fit", Key: "id", Blob: "b"}, "add time_zone='%2B00:00'")
}

// createLongKeys creates a table whose keys differ only after 1,100 bytes. The returned Spec has a WHERE condition that
// makes the server sort the rows.
func (s *server) createLongKeys(t *testing.T, rows int) Spec {
	t.Helper()
	s.create(t, "long_keys", "n int PRIMARY KEY, id varbinary(1200) NOT NULL UNIQUE, b text")
	s.exec(t, fmt.Sprintf("INSERT INTO long_keys SELECT seq, CONCAT(REPEAT('k', 1100), MD5(seq)), 'YWJj' FROM %s", s.series(rows)))
	s.exec(t, "ANALYZE TABLE long_keys")
	return Spec{Table: "long_keys", Key: "id", Blob: "b", Where: "n > 0", Page: 200}
}

// The URL sets a sort length and a row limit that would make paging miss rows with long keys. All 300 rows must still
// be read, and be writable by their keys.
func TestPagingIgnoresTheSettingsOfMySQL(t *testing.T) {
	s := servers(t)["mysql"]
	spec := s.createLongKeys(t, 300)
	table := s.withURL("max_sort_length=64&sql_select_limit=7").open(t, spec)
	swapEach(t, table, wantKeys(t, table, 300))
}

// MariaDB is forced to sort by only the first 1,024 bytes of longer keys, so paging would skip rows. The scan
// cross-checks its pages with a row count, and must fail with errMiscount.
func TestCountCatchesAWrongOrder(t *testing.T) {
	s := servers(t)["mysql"]
	if !s.isMariaDB(t) {
		t.Skip("MySQL returns these rows in the right order")
	}
	spec := s.createLongKeys(t, 300)
	source, err := ParseSource(s.url)
	if err != nil {
		t.Fatal(err)
	}
	source.mysql.Params["max_sort_length"] = "1024"
	table, err := Open(t.Context(), source, spec)
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	if rows, err := readAll(t.Context(), table); !errors.Is(err, errMiscount) {
		t.Errorf("read %d of 300 rows, %v; want errMiscount", len(rows), err)
	}
}

// A scan cross-checks each page with a row count. Another session keeps inserting and deleting a row, which must not
// make that check fail.
func TestCountToleratesConcurrentWrites(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.createWithTextKeys(t, "busy", 50)
			ctx, stop := context.WithCancel(t.Context())
			done := make(chan error)
			go func() {
				var err error
				for err == nil && ctx.Err() == nil {
					_, inserted := s.db.Exec("INSERT INTO busy VALUES ('k000010x', 'YWJj')")
					_, deleted := s.db.Exec("DELETE FROM busy WHERE id = 'k000010x'")
					err = errors.Join(inserted, deleted)
				}
				done <- err
			}()
			table := s.open(t, Spec{Table: "busy", Key: "id", Blob: "b"})
			for range 200 {
				if p, err := table.db.page(t.Context(), pageRequest{rows: 100}); err != nil || len(p.records) < 50 {
					t.Errorf("got %d rows, %v; want at least 50", len(p.records), err)
				}
			}
			stop()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

// Row-level security is enabled after the first row has been read, and would silently hide the others. Scanning,
// looking up and writing must each fail instead.
func TestRowSecurityThatIsSwitchedOnMidwayIsAnError(t *testing.T) {
	s := servers(t)["postgres"]
	s.create(t, "secured", "id int PRIMARY KEY, b text")
	s.exec(t, "INSERT INTO secured VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
	user := s.asUser(t, "mover", "GRANT SELECT, UPDATE ON secured TO mover")
	table := user.open(t, Spec{Table: "secured", Key: "id", Blob: "b", Page: 1})
	if _, err := table.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.exec(t, "ALTER TABLE secured ENABLE ROW LEVEL SECURITY")
	_, scanErr := table.Next(t.Context())
	_, findErr := table.lookUp(t.Context(), []string{"1"})
	_, swapErr := table.swapAll(t.Context(), threeChanges(), true)
	for _, err := range []error{scanErr, findErr, swapErr} {
		if !errors.Is(err, errRowSecurity) {
			t.Errorf("got %v; want errRowSecurity", err)
		}
	}
}

// Three rows are inserted into a system-versioned MariaDB table, and one is deleted. A migration must see only the two
// current rows, and must reject a database URL that selects a past time. A scan that only counts ciphertexts
// (ForCensus) must also see the old row versions. It must find 7: the 3 inserted rows, and 4 from updating the two
// current rows twice.
func TestHistoryOfAVersionedTable(t *testing.T) {
	s := servers(t)["mysql"]
	if !s.isMariaDB(t) {
		t.Skip("MySQL has no versioned tables")
	}
	for name, period := range map[string]string{
		"implicit":        "",
		"timestamps":      ", s timestamp(6) AS ROW START, e timestamp(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)",
		"transaction ids": ", s bigint unsigned AS ROW START, e bigint unsigned AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)",
	} {
		t.Run(name, func(t *testing.T) {
			s.exec(t, "CREATE TABLE versions (id int PRIMARY KEY, b text"+period+") WITH SYSTEM VERSIONING")
			t.Cleanup(func() { s.exec(t, "DROP TABLE versions") })
			s.exec(t, "INSERT INTO versions (id, b) VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
			s.exec(t, "DELETE FROM versions WHERE id = 2")
			spec := Spec{Table: "versions", Key: "id", Blob: "b", Page: 2}
			current := s.open(t, spec)
			swapEach(t, current, wantKeys(t, current, 2)) // adds two versions to each row
			s.withURL("system_versioning_asof='2020-01-01'").wantUnsupported(t, spec, "system_versioning_asof")
			spec.ForCensus = true
			wantKeys(t, s.withURL("time_zone='%2B00:00'").open(t, spec), 7)
		})
	}
}

// Only the last 5 of 400 rows meet the condition, which takes 2 ms per row. A statement over the whole table would
// exceed the timeout of 500 ms, so the scan must examine fewer rows at a time, and still find all 5.
func TestSparseConditionMakesProgressUnderAStatementTimeout(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.createWithTextKeys(t, "sparse", 400)
			spec := Spec{Table: "sparse", Key: "id", Blob: "b", Page: 10}
			switch {
			case name == "postgres":
				spec.Where = "CASE WHEN pg_sleep(0.002) IS NOT NULL THEN id > 'k000395' END"
				s = s.withURL("statement_timeout=500")
			case s.isMariaDB(t):
				spec.Where = "SLEEP(0.002) = 0 AND CONCAT(id) > 'k000395'"
				s = s.withURL("max_statement_time=0.5")
			default:
				spec.Where = "SLEEP(0.002) = 0 AND CONCAT(id) > 'k000395'"
				s = s.withURL("max_execution_time=500")
			}
			wantKeys(t, s.open(t, spec), 5)
		})
	}
}

// A row's encryption context merges a JSON column, single columns of several types, and constants. A row fails if one
// of the single columns is NULL, or if two sources give the same name.
func TestContextFromColumnsAndConstants(t *testing.T) {
	constants, err := crypto.ParseContext([]byte(`{"app":"pay"}`))
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range servers(t) {
		types := "n bigint, u uuid"
		if name == "mysql" {
			types = "n bigint(8) zerofill, u " + map[bool]string{true: "uuid", false: "char(36)"}[s.isMariaDB(t)]
		}
		const uuid = "01890a5d-ac96-774b-bcce-b302099a8057"
		s.create(t, "bound", "id int PRIMARY KEY, b text, c text, tenant varchar(20), "+types)
		s.exec(t, fmt.Sprintf(`INSERT INTO bound VALUES (-1, 'YWJj', '{"x":"y"}', '"é', 42, '%[1]s'), (2, 'YWJj', NULL, '', 0, '%[1]s'),
			(3, 'YWJj', NULL, NULL, 1, '%[1]s'), (4, 'YWJj', '{"app":"pay"}', 'a', 1, '%[1]s')`, uuid))
		rows, err := readAll(t.Context(), s.open(t, Spec{
			Table: "bound", Key: "id", Blob: "b", Context: "c", Constants: constants,
			Entries: []ContextEntry{
				{Name: "row", Column: "id"}, {Name: "tenant", Column: "tenant"}, {Name: "n", Column: "n"}, {Name: "u", Column: "u"},
			},
		}))
		var got []string
		for _, row := range rows {
			if row.Err != nil {
				got = append(got, row.Err.Code)
			} else {
				got = append(got, rowfile.ContextJSON(row.Context))
			}
		}
		want := []string{
			`{"app":"pay","n":"42","row":"-1","tenant":"\"é","u":"` + uuid + `","x":"y"}`,
			`{"app":"pay","n":"0","row":"2","tenant":"","u":"` + uuid + `"}`,
			rowfile.CodeContext, rowfile.CodeContext, // row 3 has a NULL tenant; row 4 repeats the name "app"
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}
