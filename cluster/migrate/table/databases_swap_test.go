//go:build databases

package table

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// Ciphertexts are compared byte by byte, even if their column's collation ignores case or trailing spaces. Four changes
// expect the old value "abc", which is YWJj in Base64. Only row 2 has exactly that value, and is written. Row 1 differs
// in case, row 3 has a trailing space, and row 4 does not exist.
func TestBlobsAreComparedExactly(t *testing.T) {
	all := servers(t)
	for name, column := range map[string]string{"postgres": "text COLLATE folding", "mysql": "varchar(400) COLLATE utf8mb4_general_ci"} {
		t.Run(name, func(t *testing.T) {
			s := all[name]
			s.needType(t, column)
			s.create(t, "exact", "id int PRIMARY KEY, b "+column)
			s.exec(t, "INSERT INTO exact VALUES (1, 'yWJJ'), (2, 'YWJj'), (3, 'YWJj ')")
			table := s.open(t, Spec{Table: "exact", Key: "id", Blob: "b"})
			var changes []change
			for _, key := range []string{"1", "2", "3", "4"} {
				changes = append(changes, change{Change: undo.Change{Key: key, Before: []byte("abc"), After: []byte("new")}})
			}
			results, err := table.swapAll(t.Context(), changes, true)
			if err != nil {
				t.Fatal(err)
			}
			for i, want := range []undo.RowState{undo.StateOther, undo.StateAfter, undo.StateOther, undo.StateMissing} {
				if r := results[i]; r.found != want || r.applied != (i == 1) || r.rowErr != nil {
					t.Errorf("row %s: %+v, want %s", changes[i].Key, r, want)
				}
			}
		})
	}
}

// A migration must not write a row that no longer matches the Where clause, or whose destination key has changed since
// the row was read. A rollback skips both checks. The columns have one-letter names, which would reveal any clash with
// the table aliases in the generated SQL.
func TestGuardedWrites(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.create(t, "guarded", "k int PRIMARY KEY, v text, n int, o varchar(40)")
			s.exec(t, "INSERT INTO guarded VALUES (1, 'YWJj', 1, 'x'), (2, 'YWJj', 0, 'x'), (3, 'YWJj', NULL, 'x'), "+
				"(4, 'YWJj', 1, 'X'), (5, 'YWJj', 1, NULL)")
			table := s.open(t, Spec{
				Table: "guarded", Key: "k", Blob: "v", To: "o",
				Where: "n > 0 AND o IS NULL OR n > 0 AND o <> 'why? -- ' -- or not",
			})
			if err := table.CheckWritable(t.Context()); err != nil {
				t.Fatal(err)
			}
			var changes []change
			// Each change names the destination key (column o) that its row must still have.
			for i, to := range []string{"x", "x", "x", "x", ""} {
				changes = append(changes, change{
					Change: undo.Change{Key: fmt.Sprint(i + 1), Before: []byte("abc"), After: []byte("new")}, to: to,
				})
			}
			type result struct {
				applied bool
				found   undo.RowState
				outside bool // the row does not match the Where clause
			}
			for i, want := range []result{
				{applied: true, found: undo.StateAfter},
				{found: undo.StateBefore, outside: true}, // column n is 0, so the row fails the Where clause
				{found: undo.StateBefore, outside: true}, // column n is NULL, so the row fails the Where clause
				{found: undo.StateBefore},                // the row's destination key is "X", but the change expects "x"
				{applied: true, found: undo.StateAfter},  // neither the row nor the change has a destination key
			} {
				changed, err := table.swapAll(t.Context(), changes[i:i+1], true)
				if err != nil {
					t.Fatal(err)
				}
				c := changed[0]
				if got := (result{c.applied, c.found, c.outside}); got != want || c.rowErr != nil {
					t.Errorf("row %d: got %+v with the error %v, want %+v", i+1, got, c.rowErr, want)
				}
			}
			// A rollback checks neither the Where clause nor the destination key, so it writes rows 2 to 4 too.
			changed, err := table.swapAll(t.Context(), changes, false)
			if err != nil {
				t.Fatal(err)
			}
			for i, c := range changed {
				if c.applied != (i > 0 && i < 4) {
					t.Errorf("row %d, without guards: got %+v, want only rows 2 to 4 applied", i+1, c)
				}
			}
		})
	}
}

// Three of five rows cannot be written. The new value of row 2 violates a CHECK constraint, another transaction keeps
// row 3 locked, and the new value of row 4 is too long for the column. Only these rows must fail, and the other
// transaction's write to row 3 must survive.
func TestRowsThatCannotBeWritten(t *testing.T) {
	for name, s := range servers(t) {
		// The CHECK constraint forbids the Base64 of "moved:second", which is the new value of row 2.
		s.create(t, "held_"+name, "id int PRIMARY KEY, b varchar(60) NOT NULL, CHECK (b <> 'bW92ZWQ6c2Vjb25k')")
		s.exec(t, "INSERT INTO held_"+name+" VALUES (1, 'Zmlyc3Q='), (2, 'c2Vjb25k'), (3, 'dGhpcmQ='), (4, '"+
			encode([]byte(strings.Repeat("x", 40)))+"'), (5, 'ZmlmdGg=')")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := servers(t)[name].db
			tx, err := db.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := tx.ExecContext(t.Context(), "UPDATE held_"+name+" SET b = 'aGVsZA==' WHERE id = 3"); err != nil {
				t.Fatal(err)
			}
			journalFile := journalPath(t)
			table := servers(t)[name].open(t, Spec{Table: "held_" + name, Key: "id", Blob: "b"})
			last, err := migrate.Run(t.Context(), migrate.Config{
				Header:  journal.Header{Method: "marker", Input: table.Name()},
				Journal: journalFile,
				Method:  markingMethod{},
				Store:   table.NewStore(markingMethod{}, migrate.Rules{}, table.Name(), undo.Path(journalFile)),
			})
			if err != nil || last.Counts != (journal.Counts{Moved: 2, Failed: 3}) {
				t.Errorf("Run returned %+v, %v; want 2 moved and 3 failed rows",
					last, err)
			}
			got := strings.Join(failures(t, journalFile), ", ")
			if got != "2 2 RefusedByServer, 4 4 ColumnTooShort, 3 3 Locked" {
				t.Errorf(`failures %s; want "2 2 RefusedByServer, 4 4 ColumnTooShort, 3 3 Locked"`, got)
			}
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			var held string
			err = db.QueryRowContext(t.Context(), "SELECT b FROM held_"+name+" WHERE id = 3").Scan(&held)
			if err != nil || held != "aGVsZA==" {
				t.Errorf(`the row that was held has %q, %v; want "aGVsZA==" and no error`, held, err)
			}
		})
	}
}

// A trigger that raises an error with any code fails its row alone, and the others are written.
func TestTriggersThatRaise(t *testing.T) {
	for name, raises := range map[string][]string{
		"postgres": {"'LH001'", "'insufficient_privilege'", "'42703'", "'XX000'"},
		"mysql":    {"'45000' SET MYSQL_ERRNO = 31001", "'42000' SET MYSQL_ERRNO = 1142", "'HY000' SET MYSQL_ERRNO = 1105"},
	} {
		s := servers(t)[name]
		for _, raise := range raises {
			t.Run(name+" "+raise, func(t *testing.T) {
				s.create(t, "raising", "id int PRIMARY KEY, b text")
				s.exec(t, "INSERT INTO raising VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
				if name == "postgres" {
					s.trigger(t, "raising", "BEFORE", "IF NEW.id = 2 THEN RAISE EXCEPTION 'on hold' USING ERRCODE = "+raise+"; END IF; RETURN NEW;")
				} else {
					s.trigger(t, "raising", "BEFORE", "IF NEW.id = 2 THEN SIGNAL SQLSTATE "+raise+"; END IF;")
				}
				table := s.open(t, Spec{Table: "raising", Key: "id", Blob: "b"})
				results, err := table.swapAll(t.Context(), threeChanges(), true)
				if err != nil {
					t.Fatal(err)
				}
				for i, r := range results {
					if (r.rowErr != nil) != (i == 1) || r.applied == (i == 1) {
						t.Errorf("row %d: got %+v; want a row error for row 2, and the other rows applied", i+1, r)
					}
				}
			})
		}
	}
}

// If a trigger alters the new ciphertext or the row's primary key, the write is rolled back. Only that row fails, and
// it keeps its old value.
func TestTriggersThatAlter(t *testing.T) {
	for name, bodies := range map[string]map[string]string{
		"postgres": {
			"blob":  "IF NEW.id = 2 THEN NEW.b = 'eHh4'; END IF; RETURN NEW;",
			"key":   "IF NEW.id = 2 THEN NEW.id = 22; END IF; RETURN NEW;",
			"null":  "IF NEW.id = 2 THEN NEW.b = NULL; END IF; RETURN NEW;",
			"AFTER": "IF NEW.id = 2 THEN UPDATE altering SET b = 'eHh4' WHERE id = 2 AND b <> 'eHh4'; END IF; RETURN NULL;",
		},
		"mysql": {
			"blob": "IF NEW.id = 2 THEN SET NEW.b = 'eHh4'; END IF;",
			"key":  "IF NEW.id = 2 THEN SET NEW.id = 22; END IF;",
			"null": "IF NEW.id = 2 THEN SET NEW.b = NULL; END IF;",
		},
	} {
		s := servers(t)[name]
		for what, body := range bodies {
			t.Run(name+" "+what, func(t *testing.T) {
				s.create(t, "altering", "id int PRIMARY KEY, b text")
				s.exec(t, "INSERT INTO altering VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
				when := "BEFORE"
				if what == "AFTER" {
					when = what
				}
				s.trigger(t, "altering", when, body)
				table := s.open(t, Spec{Table: "altering", Key: "id", Blob: "b"})
				results, err := table.swapAll(t.Context(), threeChanges(), true)
				if err != nil {
					t.Fatal(err)
				}
				for i, r := range results {
					if (r.rowErr != nil) != (i == 1) || r.applied == (i == 1) || r.rowErr != nil && r.rowErr.Code != CodeDatabase {
						t.Errorf("row %d: got %+v; want CodeDatabase for row 2, and the other rows applied", i+1, r)
					}
				}
				if found, err := table.lookUp(t.Context(), []string{"2"}); err != nil || found[0] == nil ||
					string(found[0].blob) != "YWJj" {
					t.Errorf(`row 2 is %+v, %v; want its old value YWJj`, found[0], err)
				}
			})
		}
	}
}

// A trigger that alters the new ciphertext is defined on a partition, not on the table itself. The write must still
// detect the change.
func TestTriggerOfAPartitionIsNoticed(t *testing.T) {
	s := servers(t)["postgres"]
	s.exec(t, "CREATE TABLE parted (id int PRIMARY KEY, b text) PARTITION BY RANGE (id)")
	t.Cleanup(func() { s.exec(t, "DROP TABLE parted") })
	s.exec(t, "CREATE TABLE part PARTITION OF parted DEFAULT")
	s.exec(t, "INSERT INTO parted VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
	table := s.open(t, Spec{Table: "parted", Key: "id", Blob: "b"})
	s.trigger(t, "part", "BEFORE", "NEW.b = 'eHh4'; RETURN NEW;")
	if _, err := table.db.swap(t.Context(), threeChanges(), true); !errors.As(err, new(*alteredError)) {
		t.Errorf("got %v; want an alteredError", err)
	}
}

// If a trigger silently discards a write, that row fails, and the error names the column.
func TestTriggersThatIgnore(t *testing.T) {
	for name, body := range map[string]string{
		"postgres": "IF NEW.id = 2 THEN RETURN NULL; END IF; RETURN NEW;",
		"mysql":    "IF NEW.id = 2 THEN SET NEW.b = OLD.b; END IF;",
	} {
		s := servers(t)[name]
		s.create(t, "ignoring", "id int PRIMARY KEY, b text")
		s.exec(t, "INSERT INTO ignoring VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
		s.trigger(t, "ignoring", "BEFORE", body)
		results, err := s.open(t, Spec{Table: "ignoring", Key: "id", Blob: "b"}).swapAll(t.Context(), threeChanges(), true)
		if err != nil {
			t.Fatal(err)
		}
		if !results[0].applied || !results[2].applied {
			t.Errorf("%s: got %+v; want rows 1 and 3 applied", name, results)
		}
		if rowErr := results[1].rowErr; rowErr == nil || !strings.Contains(rowErr.Reason, `column "b"`) {
			t.Errorf("%s: row 2 has the error %v; want one that names the column b", name, rowErr)
		}
	}
}

// threeChanges returns changes of rows 1, 2 and 3 from "abc" to "new".
func threeChanges() []change {
	var changes []change
	for _, key := range []string{"1", "2", "3"} {
		changes = append(changes, change{Change: undo.Change{Key: key, Before: []byte("abc"), After: []byte("new")}})
	}
	return changes
}

// A revoked privilege or a dropped column is an error of the whole run, not of single rows.
func TestRevokedPrivilegeOrDroppedColumnStopsTheRun(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.create(t, "ending", "id int PRIMARY KEY, b text, c text")
			s.exec(t, "INSERT INTO ending VALUES (1, 'YWJj', ''), (2, 'YWJj', ''), (3, 'YWJj', '')")
			to := map[string]string{"postgres": "mover", "mysql": "mover@localhost"}[name]
			mover := s.asUser(t, "mover", "GRANT SELECT, UPDATE ON ending TO "+to)
			table := mover.open(t, Spec{Table: "ending", Key: "id", Blob: "b"})
			s.exec(t, "REVOKE UPDATE ON ending FROM "+to)
			if results, err := table.swapAll(t.Context(), threeChanges(), true); err == nil || table.db.classify(err) != classDenied {
				t.Errorf("without UPDATE: got %+v, %v; want a denial", results, err)
			}
			s.exec(t, "GRANT UPDATE ON ending TO "+to)
			s.exec(t, "ALTER TABLE ending DROP COLUMN b")
			if results, err := table.swapAll(t.Context(), threeChanges(), true); err == nil {
				t.Errorf("without the column: got %+v, want an error", results)
			}
		})
	}
}

// Each page shows current data, even if the server turns autocommit off by default.
func TestNoAutocommit(t *testing.T) {
	s := servers(t)["mysql"]
	s.exec(t, "SET GLOBAL autocommit = 0")
	t.Cleanup(func() { s.exec(t, "SET GLOBAL autocommit = 1") })
	s.create(t, "snapshot", "id int PRIMARY KEY, b text")
	s.exec(t, "INSERT INTO snapshot VALUES (1, 'YWJj'), (2, 'YWJj')")
	table := s.open(t, Spec{Table: "snapshot", Key: "id", Blob: "b", Page: 1})
	if row, err := table.Next(t.Context()); err != nil || row.ID != "1" {
		t.Fatalf(`Next returned %+v, %v; want ID = "1" and no error`, row, err)
	}
	s.exec(t, "UPDATE snapshot SET b = 'bmV3'")
	if row, err := table.Next(t.Context()); err != nil || string(row.Blob) != "new" {
		t.Errorf(`Next returned %+v, %v; want Blob = "new" and no error`, row, err)
	}
}

// CHAR columns are read without padding, even if the server or the URL sets PAD_CHAR_TO_FULL_LENGTH.
func TestPaddedColumns(t *testing.T) {
	s := servers(t)["mysql"]
	s.exec(t, "SET GLOBAL sql_mode = CONCAT(@@sql_mode, ',PAD_CHAR_TO_FULL_LENGTH')")
	t.Cleanup(func() { s.exec(t, "SET GLOBAL sql_mode = DEFAULT") })
	s.create(t, "padded", "id char(9) PRIMARY KEY, b char(200), o char(20)")
	s.exec(t, "INSERT INTO padded VALUES ('1', 'YWJj', 'alias/x')")
	for _, mode := range []string{
		"",
		"&sql_mode='PAD_CHAR_TO_FULL_LENGTH'",
		"&SQL_MODE='STRICT_TRANS_TABLES,PAD_CHAR_TO_FULL_LENGTH,ANSI_QUOTES'",
	} {
		other := &server{url: s.url + mode, quote: s.quote}
		table := other.open(t, Spec{Table: "padded", Key: "id", Blob: "b", To: "o"})
		if row, err := table.Next(t.Context()); err != nil || row.ID != "1" || string(row.Blob) != "abc" || row.To != "alias/x" {
			t.Errorf(`%s: Next returned %+v, %v; want ID = "1", Blob = "abc", To = "alias/x" and no error`,
				mode, row, err)
		}
		c := change{Change: undo.Change{Key: "1", Before: []byte("abc"), After: []byte("abc")}, to: "alias/x"}
		results, err := table.swapAll(t.Context(), []change{c}, true)
		if err != nil || results[0].found != undo.StateAfter {
			t.Errorf("%s: swapAll() returned %+v, %v; want the row to hold the new value",
				mode, results, err)
		}
	}
}

// Each row is read with its encryption context and its destination key, and a bad value must fail only its own row. The
// table is read twice: once with the context in the JSON column "j", and once with it in the text column "c". The
// ciphertext is NULL in row 3, invalid Base64 in row 4, and too large in row 5. In row 6, the text column is not JSON.
func TestContextAndDestinationColumns(t *testing.T) {
	for name, s := range servers(t) {
		jsonType := map[string]string{"postgres": "jsonb", "mysql": "json"}[name]
		s.create(t, "odd name.1", "id int PRIMARY KEY, "+quoteName("the blob", s.quote)+" text, c text, j "+jsonType+", k text")
		quoted := quoteName("odd name.1", s.quote)
		big := "repeat('A', 10000000)"
		if name == "mysql" {
			s.exec(t, "ALTER TABLE "+quoted+" MODIFY "+quoteName("the blob", s.quote)+" longtext")
		}
		s.exec(t, "INSERT INTO "+quoted+` VALUES (1, 'YWJj', '{"a":"b"}', '{"a":"b"}', 'alias/x'), `+
			`(2, 'YWJj', NULL, 'null', NULL), (3, NULL, '', '{}', ''), (4, 'Y', '[]', '[]', NULL)`)
		s.exec(t, "INSERT INTO "+quoted+" VALUES (5, "+big+", NULL, NULL, NULL), (6, 'YWJj', "+
			strings.Replace(big, "10000000", "65530", 1)+", NULL, NULL)")
		spec := Spec{Table: quoted, Key: "id", Blob: "the blob", Context: "j", To: "k", Where: "id < 100 -- not the others"}
		var got []string
		for _, context := range []string{"j", "c"} {
			spec.Context = context
			table := s.open(t, spec)
			for {
				row, err := table.Next(t.Context())
				if err == io.EOF {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				code := ""
				if row.Err != nil {
					code = row.Err.Code
				}
				got = append(got, strings.Join([]string{context, row.ID, string(row.Blob), row.To, code}, " "))
				if pairs := row.Context.Pairs(); row.ID == "1" && (len(pairs) != 1 || pairs[0].Value != "b") {
					t.Errorf(`%s: row 1 has the context %v; want one pair with the value "b"`, name, pairs)
				}
			}
		}
		// Each entry has the context column, the row's id, its ciphertext, its destination and its error code.
		want := []string{"j 1 abc alias/x ", "j 2 abc  ", "j 3   NotABlob", "j 4   NotABlob", "j 5   NotABlob", "j 6 abc  ",
			"c 1 abc alias/x ", "c 2 abc  ", "c 3   NotABlob", "c 4   NotABlob", "c 5   NotABlob", "c 6 abc  Context"}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("%s:\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// The limit on a text column counts bytes, not characters. A page of large rows is cut short to limit its size.
func TestLargeColumns(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			long := map[string]string{"postgres": "text", "mysql": "longtext"}[name]
			s.create(t, "large", "id int PRIMARY KEY, b "+long+", c "+long+", o "+long)
			// The limit of 64 KiB is exceeded by 30,000 characters of three bytes each. Row 1 has them in its
			// encryption context, and row 2 in the name of its destination key. Row 3 is valid.
			s.exec(t, "INSERT INTO large VALUES (1, 'YWJj', concat('{\"a\":\"', repeat('日', 30000), '\"}'), NULL), "+
				"(2, 'YWJj', NULL, repeat('日', 30000)), (3, 'YWJj', '{\"a\":\"日\"}', '日')")
			table := s.open(t, Spec{Table: "large", Key: "id", Blob: "b", Context: "c", To: "o"})
			for i, want := range []string{rowfile.CodeContext, rowfile.CodeNoTarget, ""} {
				row, err := table.Next(t.Context())
				if err != nil || (row.Err == nil) != (want == "") || row.Err != nil && row.Err.Code != want {
					t.Errorf("row %d: %+v, %v, want %q", i+1, row, err, want)
				}
			}
			// Replace the rows with 150 of 40,000 bytes, and 10 small ones. A page of 4 MiB holds 104 of the large
			// rows.
			s.exec(t, "DELETE FROM large")
			for id := range 150 {
				s.exec(t, fmt.Sprintf("INSERT INTO large VALUES (%d, repeat('YWJj', 10000), NULL, NULL)", id))
			}
			for id := range 10 {
				s.exec(t, fmt.Sprintf("INSERT INTO large VALUES (%d, 'YWJj', NULL, NULL)", 150+id))
			}
			table = s.open(t, table.spec)
			for id := range 160 {
				if row, err := table.Next(t.Context()); err != nil || row.ID != fmt.Sprint(id) || row.Err != nil {
					t.Fatalf("row %d: Next returned %+v, %v; want ID = %v and no error", id, row, err, fmt.Sprint(id))
				}
				if len(table.page) > 104 {
					t.Fatalf("a page of %d rows; want at most 104", len(table.page))
				}
			}
			if _, err := table.Next(t.Context()); err != io.EOF {
				t.Errorf("Next returned %v; want io.EOF", err)
			}
		})
	}
}
