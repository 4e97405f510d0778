//go:build databases

package e2e

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
)

// valueLayout is a way to keep a ciphertext inside a larger value. In the template, KEY stands for the ciphertext, and
// #0# is a counter that the application changes.
type valueLayout struct {
	template string
	encoding columnEncoding
	escape   [2]string // a character, and how the application's JSON encoder writes it
	keyBytes int       // of a data key, if not 32
}

func (l valueLayout) isJSON() bool { return strings.ContainsAny(l.template[:1], "{[") }

var valueLayouts = []valueLayout{
	{template: "v1:KEY", encoding: columnEncodings[0]},
	{template: "v1.KEY.bm9uY2U.#0#", encoding: columnEncodings[3]},
	{template: "n=#0#&key=KEY&note=é", encoding: columnEncodings[0]},
	{template: "KEY|#0#|KEY", encoding: columnEncodings[5]},
	{template: `{"tenant": "acme", "key": "KEY", "n": "#0#", "price": 1.10, "big": 12345678901234567890.12}`, encoding: columnEncodings[0]},
	{template: `{"tenant":"acme","a b":[1,{"k":"v2$KEY$x"}],"n":"#0#","s":"\u00e9\\"}`, encoding: columnEncodings[2]},
	{template: `{"tenant":"acme","key":"KEY","url":"a\/b#0#"}`, encoding: columnEncodings[0], escape: [2]string{"/", `\/`}},
	{template: `["#0#", "KEY"]`, encoding: columnEncodings[0], escape: [2]string{"+", `\u002B`}},
	{template: `{"tenant":"acme","key":"KEY\n","n":"#0#"}`, encoding: columnEncodings[4], escape: [2]string{"\n", `\n`}},
}

const layoutRows = 40

// layoutTable is a table with a drawn layout, and what its application expects of it.
type layoutTable struct {
	*tableMigration
	layout     valueLayout
	columnType string
	clients    map[string]*client.Client // by region
	plaintexts map[int]string
	around     map[int][]string // the parts of each original value that are not the ciphertext
	counters   map[int]int
}

// migrateLayouts moves a table of each layout, in a column type that the seed draws, with the flag that the plan prints.
func migrateLayouts(t *testing.T, m tableMigration, clients map[string]*client.Client, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 3))
	textType := deck(random, "text", "varchar(900)")
	jsonType := deck(random, "json", "text")
	if m.server.kind == "postgres" {
		jsonType = deck(random, "json", "jsonb", "text")
	}
	for i, layout := range valueLayouts {
		columnType := textType
		if layout.isJSON() {
			columnType = jsonType
		}
		t.Run(fmt.Sprintf("seed%d-layout%d", seed, i), func(t *testing.T) {
			l := newLayoutTable(t, m, clients, layout, columnType())
			t.Logf("%s in a column of type %s", layout.template, l.columnType)
			l.migrate(random)
		})
	}
}

func newLayoutTable(
	t *testing.T, m tableMigration, clients map[string]*client.Client, layout valueLayout, columnType string,
) *layoutTable {
	s := *m.server
	s.t = t
	m.t = t
	m.server = &s
	m.dir = t.TempDir()
	m.columns = []string{"--table", "app_keys", "--key", "id", "--column", "wrapped"}
	l := &layoutTable{
		tableMigration: &m, layout: layout, columnType: columnType, clients: clients, plaintexts: map[int]string{},
		around: map[int][]string{}, counters: map[int]int{},
	}
	s.exec("DROP TABLE IF EXISTS TABLE_NAME")
	s.exec("CREATE TABLE TABLE_NAME (id int PRIMARY KEY, wrapped " + columnType + ")")
	for id := 1; id <= layoutRows; id++ {
		var key dataKey
		params := map[string]string{
			"KeyId": "alias/demo", "NumberOfBytes": fmt.Sprint(cmp.Or(layout.keyBytes, 32)),
			"EncryptionContext": `{"tenant":"acme"}`,
		}
		_, err := clients[m.from].Call(t.Context(), "GenerateDataKey", params, &key)
		s.must(err)
		blob, err := base64.StdEncoding.DecodeString(key.CiphertextBlob)
		s.must(err)
		text := layout.encoding.encode(blob)
		escaped := strings.ReplaceAll(text, layout.escape[0], layout.escape[1])
		s.exec(l.uncached("INSERT INTO TABLE_NAME VALUES (?, ?)"), id, strings.ReplaceAll(layout.template, "KEY", escaped))
		l.plaintexts[id] = key.Plaintext
		stored := l.read(id) // a binary JSON type drops most escapes
		l.around[id] = strings.Split(strings.ReplaceAll(stored, escaped, text), text)
	}
	return l
}

func (l *layoutTable) uncached(statement string) string { return statement + " -- " + l.t.Name() }

func (l *layoutTable) read(id int) (value string) {
	l.server.must(l.server.db.QueryRow(l.server.sql(l.uncached("SELECT wrapped FROM TABLE_NAME WHERE id = ?")), id).Scan(&value))
	return value
}

// planResult holds the fields of a plan about ciphertexts inside values.
type planResult struct {
	Failing int
	Extract struct {
		Suggestions []struct{ Extract string }
		TryOne      string `json:"try_one"`
		Further     int    `json:"further_ciphertexts"`
	}
}

func (l *layoutTable) plan(code int, flags ...string) (result planResult) {
	l.t.Helper()
	c := l.command("plan", "", flags...)
	l.finish(c, code)
	l.server.must(json.Unmarshal(fmt.Append(nil, c.Stdout), &result))
	return result
}

func (l *layoutTable) migrate(random *rand.Rand) {
	tenant := []string{"--context", "tenant=acme"}
	advice := l.plan(clierr.ExitFailedRows, tenant...).Extract
	if len(advice.Suggestions) == 0 {
		l.t.Fatal("the plan suggests nothing")
	}
	tryOne := exec.CommandContext(l.t.Context(), "sh", "-c", strings.Replace(advice.TryOne, "meridian", l.binary, 1))
	tryOne.Dir = l.dir
	if out, err := tryOne.CombinedOutput(); err != nil || l.check("the run of one row") != 1 {
		l.t.Fatalf("%s: %v; want one moved row\n%s", advice.TryOne, err, out)
	}
	l.finish(l.command("rollback", "one-row.journal", tenant...), clierr.ExitOK)
	l.columns = append(l.columns, "--extract", advice.Suggestions[0].Extract)
	if strings.Contains(l.layout.template, "tenant") {
		member := "JSON_UNQUOTE(JSON_EXTRACT(wrapped, '$.tenant'))"
		if l.server.kind == "postgres" {
			member = "wrapped::json->>'tenant'"
		}
		l.columns = append(l.columns, "--context-from", "tenant="+member)
		tenant = nil
	}
	l.plan(clierr.ExitOK, tenant...)

	// The last row is locked, so the run cannot end before the kill.
	lock, err := l.server.db.BeginTx(l.t.Context(), nil)
	l.server.must(err)
	_, err = lock.Exec(l.server.sql(fmt.Sprint("SELECT 1 FROM TABLE_NAME WHERE id = ", layoutRows, " FOR UPDATE")))
	l.server.must(err)
	stop := l.startWriter(random)
	run := l.command("run", "j", tenant...)
	l.server.must(run.Start())
	l.await("the first write", func() bool {
		return l.regionOf(1) == l.to || l.regionOf(2) == l.to
	})
	l.server.must(run.Process.Kill())
	l.finish(run, killed)
	stop()
	l.server.must(lock.Rollback())
	l.check("the kill")
	for _, step := range []struct {
		command string
		flags   []string
		moved   int
	}{{"run", nil, layoutRows}, {"verify", nil, layoutRows}, {"rollback", nil, 0}, {"rollback", []string{"--redo"}, layoutRows}} {
		stop := l.startWriter(random)
		l.finish(l.command(step.command, "j", slices.Concat(step.flags, tenant)...), clierr.ExitOK)
		stop()
		if moved := l.check(fmt.Sprint(step.command, step.flags)); moved != step.moved {
			l.t.Fatalf("after %s %s, %d rows are in the new region, want %d", step.command, step.flags, moved, step.moved)
		}
	}
}

// startWriter raises the counters of all rows but the last, until stop is called.
func (l *layoutTable) startWriter(random *rand.Rand) (stop func()) {
	value := "REPLACE(wrapped, ?, ?)"
	switch {
	case l.server.kind == "postgres":
		value = "replace(wrapped::text, ?, ?)::" + l.columnType
	case !strings.Contains(l.layout.template, "#0#"):
		return func() {}
	}
	statement := l.server.sql(l.uncached("UPDATE TABLE_NAME SET wrapped = " + value + " WHERE id = ?"))
	random = rand.New(rand.NewPCG(random.Uint64(), 0))
	running, cancel := context.WithCancel(l.t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for running.Err() == nil {
			id := 1 + random.IntN(layoutRows-1)
			n := l.counters[id]
			if _, err := l.server.db.Exec(statement, fmt.Sprintf("#%d#", n), fmt.Sprintf("#%d#", n+1), id); err != nil {
				l.t.Errorf("the application's write failed: %v", err)
				return
			}
			l.counters[id]++
		}
	})
	stop = func() {
		cancel()
		group.Wait()
	}
	l.t.Cleanup(stop)
	return stop
}

// ciphertextIn returns the ciphertext of a value that has the given parts around it, and its text there.
func (l *layoutTable) ciphertextIn(value string, start int, end string) (raw []byte, text string) {
	text = value[start:]
	if end != "" {
		text, _, _ = strings.Cut(text, end[:1])
	}
	if l.layout.escape[0] == "\n" {
		text, _, _ = strings.Cut(value[start:], `\n"`)
	}
	raw, err := l.layout.encoding.decode(strings.ReplaceAll(text, l.layout.escape[1], l.layout.escape[0]))
	if err != nil {
		l.t.Fatalf("the ciphertext in %q is not in %s", value, l.layout.encoding.name)
	}
	return raw, text
}

// regionOf returns the region of a row's ciphertext, whatever its counter.
func (l *layoutTable) regionOf(id int) string {
	value := l.read(id)
	before := l.around[id][0]
	start := len(before)
	if _, tail, hasCounter := strings.Cut(before, "#0#"); hasCounter {
		start = strings.Index(value, "#"+tail) + 1 + len(tail)
	}
	raw, _ := l.ciphertextIn(value, start, l.around[id][1])
	blob, err := crypto.ParseBlob(raw)
	l.server.must(err)
	return blob.Region
}

// check requires that each row decrypts, and that only its ciphertext and its counter have changed. It returns the number
// of rows in the new region.
func (l *layoutTable) check(step string) (moved int) {
	for id := 1; id <= layoutRows; id++ {
		value := strings.Replace(l.read(id), fmt.Sprintf("#%d#", l.counters[id]), "#0#", 1)
		raw, text := l.ciphertextIn(value, len(l.around[id][0]), l.around[id][1])
		if want := strings.Join(l.around[id], text); value != want {
			l.t.Fatalf("after %s, row %d with the counter %d is\n%s, want\n%s", step, id, l.counters[id], value, want)
		}
		region := l.regionOf(id)
		var key dataKey
		params := map[string]string{
			"CiphertextBlob": base64.StdEncoding.EncodeToString(raw), "EncryptionContext": `{"tenant":"acme"}`,
		}
		_, err := l.clients[region].Call(l.t.Context(), "Decrypt", params, &key)
		if err != nil || key.Plaintext != l.plaintexts[id] {
			l.t.Fatalf("after %s, row %d does not hold its data key: %v", step, id, err)
		}
		if region == l.to {
			moved++
		}
	}
	return moved
}

// checkLayoutLimits tries the rows that must not move, or not silently.
func checkLayoutLimits(t *testing.T, m tableMigration, clients map[string]*client.Client) {
	tenant := []string{"--context", "tenant=acme"}
	create := func(t *testing.T, template string) *layoutTable {
		return newLayoutTable(t, m, clients, valueLayout{template: template, encoding: columnEncodings[0]}, "text")
	}
	extract := func(l *layoutTable) []string {
		return append([]string{"--extract", l.plan(clierr.ExitFailedRows, tenant...).Extract.Suggestions[0].Extract}, tenant...)
	}
	t.Run("a malformed row fails alone", func(t *testing.T) {
		l := create(t, `{"key": "KEY"}`)
		flags := extract(l)
		l.server.exec(l.uncached(`UPDATE TABLE_NAME SET wrapped = '{"key": hunter2' WHERE id IN (7, 8, 30)`))
		c := l.command("run", "j", flags...)
		if r := l.finish(c, clierr.ExitFailedRows); r.Moved != layoutRows-3 || len(r.Failures) != 3 {
			t.Errorf("got %+v, want three failed rows and the others moved", r)
		}
		if out := fmt.Sprint(c.Stdout, c.Stderr); strings.Contains(out, "hunter2") || !strings.Contains(out, "key census --db") {
			t.Errorf("the output quotes a value, or names no census: %s", out)
		}
		l.finish(l.command("rollback", "j", tenant...), clierr.ExitOK)
	})
	t.Run("a longer value must fit", func(t *testing.T) {
		// The Base64 of these ciphertexts has no padding, so it grows in the new region.
		l := newLayoutTable(t, m, clients, valueLayout{template: "KEY:data", encoding: columnEncodings[0], keyBytes: 31}, "text")
		flags := extract(l)
		alter := "ALTER TABLE TABLE_NAME MODIFY wrapped varchar(%d)"
		if l.server.kind == "postgres" {
			alter = "ALTER TABLE TABLE_NAME ALTER wrapped TYPE varchar(%d)"
		}
		l.server.exec(fmt.Sprintf(alter, len(l.read(1))))
		if r := l.finish(l.command("run", "j", flags...), clierr.ExitFailedRows); r.Failures[0].Code != "ColumnTooShort" {
			t.Errorf("got %+v, want ColumnTooShort", r.Failures[0])
		}
	})
	t.Run("a trigger that truncates is noticed", func(t *testing.T) {
		l := create(t, "KEY:data")
		flags := extract(l)
		cut := "left(NEW.wrapped, length(NEW.wrapped) - 1)"
		if l.server.kind == "postgres" {
			l.server.exec("CREATE OR REPLACE FUNCTION cut() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.wrapped := " + cut +
				"; RETURN NEW; END $$; CREATE TRIGGER cut BEFORE UPDATE ON TABLE_NAME FOR EACH ROW EXECUTE FUNCTION cut()")
		} else {
			l.server.exec("CREATE TRIGGER app.cut BEFORE UPDATE ON TABLE_NAME FOR EACH ROW SET NEW.wrapped = " + cut)
		}
		l.finish(l.command("run", "j", flags...), clierr.ExitFailed)
		if moved := l.check("a run with the trigger"); moved != 0 {
			t.Errorf("%d rows have moved, want none", moved)
		}
	})
	t.Run("an expression must not cut the padding", func(t *testing.T) {
		l := create(t, "KEY:data")
		cut := "SUBSTRING_INDEX(wrapped, '=', 1)"
		if l.server.kind == "postgres" {
			cut = "split_part(wrapped, '=', 1)"
		}
		l.finish(l.command("run", "j", append(tenant, "--extract", cut)...), clierr.ExitFailedRows)
		if moved := l.check("a run that cuts the padding"); moved != 0 {
			t.Errorf("%d rows have moved, want none", moved)
		}
	})
	t.Run("a further ciphertext is named", func(t *testing.T) {
		l := create(t, "KEY")
		l.server.exec(l.uncached("UPDATE TABLE_NAME SET wrapped = CONCAT('v1:', wrapped, ':', CAST(? AS char(200))) WHERE id = 2"), l.read(1))
		l.server.exec(l.uncached("UPDATE TABLE_NAME SET wrapped = CONCAT('v1:', wrapped, ':') WHERE id <> 2"))
		if further := l.plan(clierr.ExitOK, extract(l)...).Extract.Further; further != 1 {
			t.Errorf("the plan names %d rows with a further ciphertext, want 1", further)
		}
	})
	for _, template := range []string{`a:1:{s:1:"k";s:163:"v1:KEY";}`, `{"length": 152, "key": "KEY"}`} {
		t.Run("no suggestion behind a length", func(t *testing.T) {
			l := create(t, template)
			length := len(l.read(1)) - len(template) + len("KEY")
			l.server.exec(l.uncached("UPDATE TABLE_NAME SET wrapped = REPLACE(REPLACE(wrapped, ' 152,', ?), ':163:', ?)"),
				fmt.Sprintf(" %d,", length), fmt.Sprintf(":%d:", length+len("v1:")))
			if found := l.plan(clierr.ExitFailedRows, tenant...).Extract.Suggestions; found != nil {
				t.Errorf("the plan suggests %v, want nothing", found)
			}
		})
	}
}
