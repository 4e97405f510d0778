//go:build databases

package table

import (
	"database/sql"
	"fmt"
	"testing"

	"meridian/cluster/migrate/undo"
)

// counted returns by how much a counter of PostgreSQL's statistics rises during work, which runs in a transaction.
func counted(t *testing.T, db *sqlDatabase, counter string, work func(*sql.Tx) error) int64 {
	t.Helper()
	var before, after int64
	err := db.transact(t.Context(), modeRead, func(tx *sql.Tx) error {
		if err := tx.QueryRowContext(t.Context(), counter).Scan(&before); err != nil {
			return err
		}
		if err := work(tx); err != nil {
			return err
		}
		return tx.QueryRowContext(t.Context(), counter).Scan(&after)
	})
	if err != nil {
		t.Fatal(err)
	}
	return after - before
}

// A part locks, updates and reads back its rows. Each of these steps looks into one partition for each row.
func TestPartitionedTableIsSearchedByKey(t *testing.T) {
	const partitions, rows = 32, 64_000
	const scansAndRows = `SELECT sum(seq_scan + idx_scan + seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables
WHERE relname LIKE 'parted_%'`
	for name, layout := range map[string]struct {
		key, by string
		bounds  func(i int) string
	}{
		"hash": {"id", "HASH (id)", func(i int) string {
			return fmt.Sprintf("WITH (MODULUS %d, REMAINDER %d)", partitions, i)
		}},
		"range of dates": {"id,day", "RANGE (day)", func(i int) string {
			return fmt.Sprintf("FROM (date '2020-01-01' + %d) TO (date '2020-01-01' + %d)", i, i+1)
		}},
		"list of texts": {"tenant,id", "LIST (tenant)", func(i int) string { return fmt.Sprintf("IN ('t%d')", i) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := servers(t)["postgres"]
			s.exec(t, fmt.Sprintf(
				"CREATE TABLE parted (id bigint, day date, tenant varchar(9), b text, PRIMARY KEY (%s)) PARTITION BY %s",
				layout.key, layout.by,
			))
			t.Cleanup(func() { s.exec(t, "DROP TABLE parted") })
			for i := range partitions {
				s.exec(t, fmt.Sprintf("CREATE UNLOGGED TABLE parted_%d PARTITION OF parted FOR VALUES %s", i, layout.bounds(i)))
			}
			s.exec(t, fmt.Sprintf(`INSERT INTO parted SELECT n, date '2020-01-01' + n %% %[1]d, 't' || n %% %[1]d, repeat('YWJj', 40)
FROM generate_series(1, %d) AS n`, partitions, rows))
			s.exec(t, "ANALYZE parted")
			db := s.open(t, Spec{Table: "parted", Key: layout.key, Blob: "b"}).db.(*sqlDatabase)
			p, err := db.page(t.Context(), pageRequest{rows: partRows})
			if err != nil {
				t.Fatal(err)
			}
			changes := make([]change, partRows)
			for i, r := range p.records {
				changes[i].Change = undo.Change{Key: r.key, After: []byte("new")}
			}
			// Before version 14, an UPDATE looks into the index of every partition.
			var prunesUpdates bool
			const version = "SELECT current_setting('server_version_num')::int >= 140000"
			if err := s.db.QueryRowContext(t.Context(), version).Scan(&prunesUpdates); err != nil {
				t.Fatal(err)
			}
			for step, work := range map[string]func(*sql.Tx) error{
				"lock": func(tx *sql.Tx) error {
					_, err := db.findRows(t.Context(), tx, keysOfChanges(changes), true)
					return err
				},
				"update": func(tx *sql.Tx) error { return db.update(t.Context(), tx, changes, false) },
			} {
				most := int64(3 * partRows)
				if step == "update" && !prunesUpdates {
					most = (partitions + 2) * partRows
				}
				if got := counted(t, db, scansAndRows, work); got < partRows || got > most {
					t.Errorf("%s: %d scans and rows for %d keys, want at most %d", step, got, partRows, most)
				}
			}
		})
	}
}

// A page and its count read only their own range, however the rows are spread over the key's leading columns.
func TestPageOfACompositeKeyReadsOnlyItsRange(t *testing.T) {
	const counter = `SELECT pg_stat_get_xact_blocks_fetched('skewed_pkey'::regclass) +
	pg_stat_get_xact_blocks_fetched('skewed'::regclass)`
	for name, test := range map[string]struct{ key, tenant, after string }{
		"one application": {"app,tenant,id", "n / 50000", `["shop","0","100"]`},
		"a large tenant":  {"tenant,id", "CASE n % 200 WHEN 0 THEN 2 + n % 7 ELSE 1 END", `["1","100"]`},
		"small tenants":   {"tenant,id", "n / 100", `["500","50000"]`},
	} {
		t.Run(name, func(t *testing.T) {
			s := servers(t)["postgres"]
			s.create(t, "skewed", "app text, tenant int, id bigint, b text, PRIMARY KEY ("+test.key+")")
			s.exec(t, "INSERT INTO skewed SELECT 'shop', "+test.tenant+", n, 'YWJj' FROM generate_series(1, 99999) AS n")
			s.exec(t, "ANALYZE skewed")
			db := s.open(t, Spec{Table: "skewed", Key: test.key, Blob: "b"}).db.(*sqlDatabase)
			request := pageRequest{after: &test.after, rows: 1000}
			blocks := counted(t, db, counter, func(tx *sql.Tx) error {
				p, err := db.readPage(t.Context(), tx, request)
				if err != nil {
					return err
				}
				return db.checkCount(t.Context(), tx, request, p)
			})
			if blocks == 0 || blocks > 100 {
				t.Errorf("a page with 1%% of the rows read %d of about 1,100 blocks, want at most 100", blocks)
			}
		})
	}
}
