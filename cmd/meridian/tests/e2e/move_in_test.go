//go:build databases

package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// secretOf returns the plaintext of a row.
func secretOf(id int) []byte {
	sum := sha256.Sum256([]byte(strconv.Itoa(id)))
	return sum[:]
}

// batchRow is a row of encrypt --batch and decrypt --batch.
type batchRow struct {
	ID         int               `json:"id"`
	Plaintext  []byte            `json:"plaintext,omitempty"`
	Ciphertext string            `json:"ciphertext,omitempty"`
	Context    map[string]string `json:"context"`
}

// moveIn is the migration of a table from an external source. The first column of the table is the id.
type moveIn struct {
	*tableMigration
	contextOf func(id int) map[string]string // the encryption context that the application uses with Meridian
}

// cli runs a command of meridian in a region, and returns its output.
func (m *moveIn) cli(region string, input []byte, args ...string) []byte {
	m.t.Helper()
	c := exec.CommandContext(m.t.Context(), harness.Binary, append(args, "--regions", m.regions, "--region", region)...)
	c.Stdin = bytes.NewReader(input)
	c.Stderr = &bytes.Buffer{}
	out, err := c.Output()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", c, err, c.Stderr)
	}
	return out
}

// batch passes rows through a command with --batch.
func (m *moveIn) batch(region string, rows []batchRow, args ...string) []batchRow {
	m.t.Helper()
	var input bytes.Buffer
	for _, row := range rows {
		must.OK(m.t, json.NewEncoder(&input).Encode(row))
	}
	output := json.NewDecoder(bytes.NewReader(m.cli(region, input.Bytes(), append(args, "--batch")...)))
	results := make([]batchRow, len(rows))
	for i := range results {
		must.OK(m.t, output.Decode(&results[i]))
	}
	return results
}

// encrypt returns a region's ciphertexts of the rows with the given ids.
func (m *moveIn) encrypt(region, key string, ids ...int) (ciphertexts []string) {
	m.t.Helper()
	var rows []batchRow
	for _, id := range ids {
		rows = append(rows, batchRow{ID: id, Plaintext: secretOf(id), Context: m.contextOf(id)})
	}
	for _, row := range m.batch(region, rows, "encrypt", key) {
		ciphertexts = append(ciphertexts, row.Ciphertext)
	}
	return ciphertexts
}

func (m *moveIn) insert(rows [][]any) {
	m.t.Helper()
	var args []any
	for _, row := range rows {
		args = append(args, row...)
	}
	values := ", (?" + strings.Repeat(", ?", len(rows[0])-1) + ")"
	m.server.exec("INSERT INTO TABLE_NAME VALUES"+strings.Repeat(values, len(rows))[1:], args...)
}

func (m *moveIn) read() map[int]string { return (&application{t: m.t, server: m.server}).read() }

// checkPlaintexts has the destination decrypt every row.
func (m *moveIn) checkPlaintexts() {
	m.t.Helper()
	var rows []batchRow
	for id, ciphertext := range m.read() {
		rows = append(rows, batchRow{ID: id, Ciphertext: ciphertext, Context: m.contextOf(id)})
	}
	for _, row := range m.batch(m.to, rows, "decrypt") {
		if !bytes.Equal(row.Plaintext, secretOf(row.ID)) {
			m.t.Fatalf("row %d holds another plaintext", row.ID)
		}
	}
}

// startSlowRun starts a migration that is throttled to take twenty seconds. It returns as soon as that migration has
// saved new progress in its journal.
func (m *moveIn) startSlowRun() *exec.Cmd {
	m.t.Helper()
	done := func() int64 {
		_, history, err := journal.Read(filepath.Join(m.dir, "j"))
		if err != nil { // the first run has not created it yet
			return 0
		}
		return history.Last().Rows
	}
	before := done()
	run := m.command("run", "j", "--allow-plaintext", "--rate", strconv.Itoa(*tableRows/20))
	must.OK(m.t, run.Start())
	m.await("a checkpoint", func() bool { return done() > before })
	return run
}

// survive migrates the table despite three interruptions: two runs are killed, and during the third the source's
// credentials expire. A fourth run must finish, and the destination must decrypt each row. A rollback must then restore
// all rows, except one that the application has overwritten meanwhile. The two callbacks invalidate and renew the
// source's credentials.
func (m *moveIn) survive(expire, renew func()) {
	m.t.Helper()
	want := m.read()
	m.finish(m.command("plan", "", "--allow-plaintext"), clierr.ExitOK)
	for range 2 {
		run := m.startSlowRun()
		must.OK(m.t, run.Process.Kill())
		m.finish(run, killed)
	}
	run := m.startSlowRun()
	last := *tableRows
	want[last] = m.encrypt(m.to, "alias/demo", last)[0]
	m.server.exec("UPDATE TABLE_NAME SET wrapped = ? WHERE id = ?", want[last], last)
	expire()
	m.finish(run, clierr.ExitDenied)

	renew()
	result := m.finish(m.command("run", "j", "--allow-plaintext"), clierr.ExitOK)
	if result.Rows != last || result.NeedSource != 0 || len(result.Failures) > 0 {
		m.t.Errorf("the resumed run: %+v; want %d rows, none of which has failed or needs the source", result, last)
	}
	if result := m.finish(m.command("verify", "j", "--allow-plaintext"), clierr.ExitOK); result.Equal != last-1 {
		m.t.Errorf("verify: %+v; want all rows equal, except the application's", result)
	}
	m.checkPlaintexts()
	m.finish(m.command("rollback", "j"), clierr.ExitOK)
	if !maps.Equal(m.read(), want) {
		m.t.Error("after the rollback, the table differs from what the application wrote")
	}
}

// vaultRow returns the name of the Vault transit key that encrypts a row, and the input of that encryption. The key
// changes every vaultBlock rows.
func vaultRow(id int) (key string, item vaultItem) {
	key = []string{"plain", "derived", "rotated"}[(id-1)/vaultBlock%3]
	item.Plaintext = secretOf(id)
	if key == "derived" {
		item.Context = []byte{0xff, 0, byte(id % tenants)} // not valid UTF-8
	}
	if key != "plain" {
		item.AssociatedData = fmt.Appendf(nil, "café/%d", id)
	}
	return key, item
}

const vaultBlock = 250

// A table with ciphertexts of Vault's transit engine is migrated into Meridian. The rows use a plain, a derived and a
// rotated key, some with associated data. The run is killed twice, and its Vault token is revoked. After it has
// resumed, each row must decrypt to its plaintext, and a rollback must restore the old ciphertexts (see survive).
func TestTableMovesInFromVault(t *testing.T) {
	d := startDev(t, "--regions", "2")
	v := startVault(t)
	v.post("transit/keys/plain", `{}`)
	v.post("transit/keys/derived", `{"derived":true}`)
	v.post("transit/keys/rotated", `{"type":"chacha20-poly1305"}`)
	contextOf := func(id int) map[string]string {
		_, item := vaultRow(id)
		context := map[string]string{
			"vault_context":         base64.StdEncoding.EncodeToString(item.Context),
			"vault_associated_data": base64.StdEncoding.EncodeToString(item.AssociatedData),
		}
		maps.DeleteFunc(context, func(_, value string) bool { return value == "" })
		return context
	}
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		m := &moveIn{newTableMigration(t, d, s,
			"--key", "id", "--source-key-column", "vault_key", "--map", "* => alias/demo", "--vault-context", "salt",
			"--vault-associated-data", "CASE WHEN vault_key <> 'plain' THEN concat('café/', id) END",
		), contextOf}
		m.from = "vault:transit/"
		binary := map[bool]string{true: "bytea", false: "varbinary(9)"}[s.kind == "postgres"]
		s.exec("CREATE TABLE TABLE_NAME (id int PRIMARY KEY, wrapped text NOT NULL, vault_key text, salt " + binary + ")")
		for first := 1; first <= *tableRows; first += vaultBlock {
			key, _ := vaultRow(first)
			var items []vaultItem
			for id := first; id < first+vaultBlock && id <= *tableRows; id++ {
				_, item := vaultRow(id)
				items = append(items, item)
			}
			var rows [][]any
			for i, ciphertext := range v.encrypt(key, items) {
				rows = append(rows, []any{first + i, ciphertext, key, items[i].Context})
			}
			m.insert(rows)
			if key == "rotated" {
				v.post("transit/keys/rotated/rotate", `{}`)
			}
		}
		m.survive(v.logIn(), func() { v.logIn() })
	})
}

// A PostgreSQL table with ciphertexts of AWS KMS is migrated into Meridian. Another Meridian region plays AWS, behind a
// proxy that throttles some calls. The rows use two keys, one of which was rotated. The run is killed twice, and its
// credentials expire. After it has resumed, each row must decrypt to its plaintext, and a rollback must restore the old
// ciphertexts (see survive).
func TestTableMovesInFromAWS(t *testing.T) {
	d := startDev(t, "--regions", "2")
	source := d.ready().Regions[0]
	proxy := startAWSProxy(t, source)
	s := startDatabase(t, "postgres")
	m := &moveIn{
		newTableMigration(t, d, s, "--key", "id", "--context-from", "row=id"),
		func(id int) map[string]string { return map[string]string{"row": strconv.Itoa(id)} },
	}
	m.from = "aws:" + source.ID
	for _, region := range []string{source.ID, m.to} {
		m.cli(region, nil, "key", "create", "--alias", "alias/rotated")
	}
	s.exec("CREATE TABLE TABLE_NAME (id int PRIMARY KEY, wrapped text NOT NULL)")
	const blocks = 6
	for block := range blocks {
		var ids []int
		for id := block + 1; id <= *tableRows; id += blocks {
			ids = append(ids, id)
		}
		var rows [][]any
		for i, ciphertext := range m.encrypt(source.ID, []string{"alias/demo", "alias/rotated"}[block%2], ids...) {
			rows = append(rows, []any{ids[i], ciphertext})
		}
		m.insert(rows)
		if block == blocks/2 {
			m.cli(source.ID, nil, "key", "rotate", "alias/rotated", "--force")
		}
	}
	m.survive(func() { proxy.hasExpired.Store(true) }, func() { proxy.hasExpired.Store(false) })
	if proxy.throttled.Load() == 0 {
		t.Error("no call was throttled")
	}
}
