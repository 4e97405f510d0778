//go:build databases

package e2e

import (
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

var tableSeeds = flag.Uint64("tables.seeds", 1, "how many seeds to draw tables from, starting at -tables.seed")

func init() {
	flag.StringVar(&harness.Binary, "tables.binary", "", "the meridian binary to test, instead of a new build")
}

// After a run, a rollback or a redo, with any exit code, an application can decrypt every row of a randomly drawn
// table, and finds its other columns unchanged. A command fails only if a trigger would harm a row, and then names the
// column. Once that trigger is dropped, the rows can be restored. The test also draws layouts of ciphertexts inside
// larger values.
func TestTableRowsAreNeverHarmed(t *testing.T) {
	// The tenth region has a longer id than the first, so its ciphertexts are longer and need other padding.
	r := harness.PrepareRegions(t, 10, 1)
	r.Layout.Regions = slices.Delete(r.Layout.Regions, 1, 9)
	from, to := r.Layout.Regions[0], r.Layout.Regions[1]
	r.Start(r.Layout.Nodes()...)
	r.WaitReady(r.Layout.Nodes()...)
	r.Link(r.DirectRoute(from), r.DirectRoute(to))
	clients := map[string]*client.Client{from.ID: r.Client(from), to.ID: r.Client(to)}
	for _, c := range clients {
		params := map[string]string{"AliasName": "alias/demo", "KeyId": harness.CreateKey(t, c)}
		harness.Must[struct{}](t, c, "CreateAlias", params)
	}
	regions := r.RegionsFile()
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		choices := mariaDBChoices
		if s.kind == "postgres" {
			choices = postgresChoices
			s.exec("CREATE EXTENSION citext; CREATE DOMAIN positive AS bigint CHECK (VALUE > 0)")
		}
		layouts := tableMigration{server: s, binary: harness.Binary, regions: regions, from: from.ID, to: to.ID}
		checkLayoutLimits(t, layouts, clients)
		for seed := *tableSeed; seed < *tableSeed+*tableSeeds; seed++ {
			migrateLayouts(t, layouts, clients, seed)
			for i, draw := range choices.draw(seed) {
				t.Run(fmt.Sprintf("seed%d-%d", seed, i), func(t *testing.T) {
					t.Log(draw)
					server := *s
					server.t = t
					table := &drawnTable{draw: draw, clients: clients, tableMigration: &tableMigration{
						t: t, server: &server, binary: harness.Binary, regions: regions, from: from.ID, to: to.ID,
						dir: t.TempDir(),
					}}
					table.create()
					table.migrate()
				})
			}
		}
	})
}

// tableRow holds the columns of a row by name.
type tableRow map[string]string

// drawnTable is the table of a draw. The column n numbers its rows from 1, and nothing changes that column.
type drawnTable struct {
	*tableMigration
	draw       tableDraw
	clients    map[string]*client.Client // by region
	plaintexts []string
	original   []tableRow
}

const drawnRows = 12

func (d *drawnTable) create() {
	s := d.server
	s.exec("DROP TABLE IF EXISTS TABLE_NAME")
	s.exec(fmt.Sprintf(`CREATE TABLE TABLE_NAME (n int, shard int NOT NULL, row_id %s NOT NULL, wrapped %s, ctx json,
		tenant varchar(20), note varchar(20) DEFAULT 'note', touched int DEFAULT 0, %s, PRIMARY KEY (%s))`,
		d.draw.key.sqlType, d.draw.columnType, d.draw.automatic.definition, d.draw.key.columns))
	d.columns = []string{
		"--table", "app_keys", "--column", "wrapped", "--key", d.draw.key.columns,
		"--context-column", "ctx", "--context-from", "tenant=tenant",
	}
	if d.draw.automatic.context != "" {
		d.columns = append(d.columns, "--context-from", "derived=derived")
	}
	var args []any
	for n := 1; n <= drawnRows; n++ {
		row := tableRow{
			"ctx": fmt.Sprintf(`{"row": "%d"}`, n), "tenant": fmt.Sprint("tenant-", n%3),
			"derived": d.draw.automatic.context,
		}
		params := map[string]string{
			"KeyId": "alias/demo", "NumberOfBytes": strconv.Itoa(d.draw.keyBytes), "EncryptionContext": d.context(row),
		}
		var key dataKey
		_, err := d.clients[d.from].Call(d.t.Context(), "GenerateDataKey", params, &key)
		s.must(err)
		d.plaintexts = append(d.plaintexts, key.Plaintext)
		blob, err := base64.StdEncoding.DecodeString(key.CiphertextBlob)
		s.must(err)
		var value any = d.draw.encoding.encode(blob)
		if !strings.Contains(d.draw.columnType, "char") && d.draw.columnType != "text" {
			value = []byte(d.draw.encoding.encode(blob))
		}
		args = append(args, n, n%2, fmt.Sprintf(d.draw.key.format, n), value, row["ctx"], row["tenant"])
	}
	s.exec(d.uncached("INSERT INTO TABLE_NAME (n, shard, row_id, wrapped, ctx, tenant) VALUES (?, ?, ?, ?, ?, ?)"+
		strings.Repeat(", (?, ?, ?, ?, ?, ?)", drawnRows-1)), args...)
	d.original = d.read()
}

// createTrigger creates the draw's trigger, and returns a function that drops it.
func (d *drawnTable) createTrigger() (drop func()) {
	s := d.server
	trigger := d.draw.trigger
	value := map[string]string{
		"touched": "NEW.touched + 1", "wrapped": "substr(NEW.wrapped, 2)", "row_id": d.draw.key.altered,
		"tenant": "upper(NEW.tenant)", "ctx": `'{"row": "other"}'`,
	}[trigger.column]
	if s.kind != "postgres" {
		s.exec(fmt.Sprintf(
			"CREATE TRIGGER app.drawn BEFORE UPDATE ON TABLE_NAME FOR EACH ROW SET NEW.%s = IF(%s, %s, NEW.%s)",
			trigger.column, d.draw.triggerRows, value, trigger.column))
		return func() { s.exec("DROP TRIGGER app.drawn") }
	}
	body := fmt.Sprintf("UPDATE TABLE_NAME SET %s = %s WHERE n = NEW.n + %d", trigger.column, value, trigger.offset)
	head := "TRIGGER drawn " + trigger.timing + " UPDATE ON TABLE_NAME"
	switch trigger.timing {
	case "BEFORE":
		body = fmt.Sprintf("NEW.%s := %s", trigger.column, value)
	case "DEFERRED":
		head = "CONSTRAINT TRIGGER drawn AFTER UPDATE ON TABLE_NAME INITIALLY DEFERRED"
	}
	s.exec("CREATE OR REPLACE FUNCTION drawn() RETURNS trigger LANGUAGE plpgsql " +
		"AS $$ BEGIN " + body + "; RETURN NEW; END $$")
	s.exec("CREATE " + head + " FOR EACH ROW WHEN (pg_trigger_depth() = 0 AND " + d.draw.triggerRows + ") " +
		"EXECUTE FUNCTION drawn()")
	return func() { s.exec("DROP TRIGGER drawn ON TABLE_NAME") }
}

// migrate runs, rolls back and redoes the migration.
func (d *drawnTable) migrate() {
	if d.draw.trigger.column != "" && !d.draw.trigger.isHarmful() {
		d.createTrigger()
	}
	if d.draw.hidesPadding() {
		d.choosePadding()
	}
	for _, step := range []string{"run", "rollback", "redo"} {
		if step == d.draw.harmedStep {
			drop := d.createTrigger()
			d.mustFail(step)
			drop()
			if step == "run" { // its journal has failed rows, which the same run does not try again
				d.mustSucceed("rollback")
				return
			}
		}
		d.mustSucceed(step)
	}
}

// choosePadding passes the flag for rows that cannot show their padding. URL-safe Base64 must be refused without it.
// Standard Base64 is padded unless the flag says otherwise.
func (d *drawnTable) choosePadding() {
	const name = "--base64-padding"
	isURLSafe := strings.Contains(d.draw.encoding.name, "URL-safe")
	if isURLSafe {
		code, output, regions := d.execute("run")
		if code == 0 || regions[d.to] > 0 || !strings.Contains(output, name) {
			d.t.Fatalf("run exits with %d and moves %d rows; want it to ask for %s\n%s",
				code, regions[d.to], name, output)
		}
	}
	if strings.Contains(d.draw.encoding.name, "unpadded") {
		d.columns = append(d.columns, name, "no")
	} else if isURLSafe {
		d.columns = append(d.columns, name, "yes")
	}
}

func (d *drawnTable) mustSucceed(step string) {
	code, output, regions := d.execute(step)
	if code != 0 {
		d.t.Fatalf("%s exits with %d, want 0\n%s", step, code, output)
	}
	want := d.to
	if step == "rollback" {
		want = d.from
	}
	if regions[want] != drawnRows {
		d.t.Fatalf("after %s, the rows by region are %v, want all in %s\n%s", step, regions, want, output)
	}
}

func (d *drawnTable) mustFail(step string) {
	code, output, _ := d.execute(step)
	if code == 0 {
		d.t.Fatalf("%s exits with 0 despite a harmful trigger\n%s", step, output)
	}
	// A result may name the table's columns anyway, so look for the column in a sentence. A key is named as a whole.
	if !regexp.MustCompile(`column \\?"(shard,)?` + d.draw.trigger.column + `\\?"`).MatchString(output) {
		d.t.Fatalf("%s does not name the column %s\n%s", step, d.draw.trigger.column, output)
	}
}

// execute runs a step and checks every row, whatever the exit code. It counts the rows by their ciphertext's region.
func (d *drawnTable) execute(step string) (code int, output string, regions map[string]int) {
	c := d.command(step, "journal")
	if step == "redo" {
		c = d.command("rollback", "journal", "--redo")
	}
	c.Args[slices.Index(c.Args, "--db")+1] += d.draw.urlParameters
	if err := c.Run(); c.ProcessState == nil {
		d.t.Fatal(err)
	}
	code = c.ProcessState.ExitCode()
	output = fmt.Sprintf("%s%s", c.Stdout, c.Stderr)
	rows := d.read()
	if len(rows) != drawnRows {
		d.t.Fatalf("%s has left %d rows, want %d", step, len(rows), drawnRows)
	}
	regions = map[string]int{}
	for i, row := range rows {
		region, err := d.checkRow(i, row)
		if err != nil {
			d.t.Fatalf("%s has harmed row %d, and exits with %d: %v\n%s", step, i+1, code, err, output)
		}
		regions[region]++
	}
	return code, output, regions
}

// checkRow decrypts a row as an application would, and compares it with the original. It returns the row's region.
func (d *drawnTable) checkRow(i int, row tableRow) (region string, err error) {
	text := row["wrapped"]
	raw, err := d.draw.encoding.decode(text)
	if err != nil || d.draw.encoding.encode(raw) != text {
		return "", fmt.Errorf("%q is not in the column's encoding", text)
	}
	blob, err := crypto.ParseBlob(raw)
	if err != nil || d.clients[blob.Region] == nil {
		return "", fmt.Errorf("%q is not a ciphertext of either region", text)
	}
	var key dataKey
	params := map[string]string{
		"CiphertextBlob": base64.StdEncoding.EncodeToString(raw), "EncryptionContext": d.context(row),
	}
	if _, err := d.clients[blob.Region].Call(d.t.Context(), "Decrypt", params, &key); err != nil {
		return "", fmt.Errorf("it does not decrypt with the context %s: %w", d.context(row), err)
	}
	if key.Plaintext != d.plaintexts[i] {
		return "", fmt.Errorf("%q holds another data key", text)
	}
	mayChange := map[string]bool{
		"wrapped": blob.Region != d.from,
		"derived": blob.Region != d.from && strings.Contains(d.draw.automatic.definition, "(wrapped)"),
		"touched": d.draw.trigger.column == "touched",
	}
	for _, column := range slices.Sorted(maps.Keys(row)) {
		if want := d.original[i][column]; row[column] != want && !mayChange[column] {
			return "", fmt.Errorf("column %s is %q, want %q", column, row[column], want)
		}
	}
	return blob.Region, nil
}

// context returns the encryption context that a row's columns give, as JSON.
func (d *drawnTable) context(row tableRow) string {
	pairs := map[string]string{"tenant": row["tenant"]}
	if d.draw.automatic.context != "" {
		pairs["derived"] = row["derived"]
	}
	d.server.must(json.Unmarshal([]byte(row["ctx"]), &pairs))
	text, err := json.Marshal(pairs)
	d.server.must(err)
	return string(text)
}

// uncached keeps the driver from reusing a statement that it prepared for the column types of another draw.
func (d *drawnTable) uncached(statement string) string { return statement + " -- " + d.t.Name() }

// read returns all rows through the test's own connection.
func (d *drawnTable) read() (found []tableRow) {
	s := d.server
	rows, err := s.db.Query(s.sql(d.uncached("SELECT * FROM TABLE_NAME ORDER BY n")))
	s.must(err)
	defer rows.Close()
	names, err := rows.Columns()
	s.must(err)
	for rows.Next() {
		values := make([]any, len(names))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		s.must(rows.Scan(values...))
		row := tableRow{}
		for i, name := range names {
			row[name] = values[i].(*sql.NullString).String
		}
		found = append(found, row)
	}
	s.must(rows.Err())
	return found
}
