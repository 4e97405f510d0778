//go:build databases

package e2e

import (
	"bytes"
	"compress/gzip"
	"database/sql"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/migrate/migratetest"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
)

// searchUser runs commands in a region, and SQL in its application's database.
type searchUser struct {
	*databaseServer
	dev *devProcess
}

func (u searchUser) run(code int, args ...string) string {
	u.t.Helper()
	args = append(args, "--regions", u.dev.readyFile, "--region", u.dev.ready().Regions[0].ID)
	c := exec.CommandContext(u.t.Context(), harness.Binary, args...)
	var stderr bytes.Buffer
	c.Stderr = &stderr
	out, err := c.Output()
	if c.ProcessState.ExitCode() != code {
		u.t.Fatalf("%s: %v; want exit code %d\n%s%s", c, err, code, out, &stderr)
	}
	if code != clierr.ExitOK {
		return stderr.String()
	}
	return strings.TrimSpace(string(out))
}

// newKey creates a key, and returns its id and one of its ciphertexts.
func (u searchUser) newKey() (id string, blob []byte) {
	id = u.run(clierr.ExitOK, "key", "create", "--quiet")
	blob, err := base64.StdEncoding.DecodeString(u.run(clierr.ExitOK, "datakey", id))
	u.must(err)
	return id, blob
}

func (u searchUser) retire(code int, key, db string, flags ...string) string {
	u.t.Helper()
	return u.run(code, append([]string{"key", "retire", key, "--db", db, "--yes", "--reason", "test"}, flags...)...)
}

// createKeyTable creates the application's table, with a ciphertext of a key that stays, a NULL and an empty value.
func (u searchUser) createKeyTable() {
	u.exec("CREATE TABLE TABLE_NAME (id int PRIMARY KEY, wrapped text, note text)")
	_, blob := u.newKey()
	u.exec("INSERT INTO TABLE_NAME (id, wrapped) VALUES (1, ?), (2, NULL), (3, '')", base64.StdEncoding.EncodeToString(blob))
}

// hidingPlace is a column type, with the SQL that turns a parameter into a value of it.
type hidingPlace struct {
	columnType, value string
	isBinary          bool
}

var hidingPlaces = map[string][]hidingPlace{
	"postgres": {
		{"text", "?", false}, {"varchar(8000)", "?", false}, {"bytea", "?", true}, {"bytea[]", "ARRAY[?::bytea]", false},
		{"jsonb", "jsonb_build_object('args', jsonb_build_array(1, ?::text))", false}, {"json", "to_json(?::text)", false},
		{"text[]", "ARRAY['a', ?::text]", false},
	},
	"mariadb": {
		{"text", "?", false}, {"varchar(8000) CHARACTER SET utf16", "?", false}, {"longblob", "?", true},
		{"varbinary(8000)", "?", true}, {"json", "JSON_OBJECT('args', JSON_ARRAY(1, ?))", false}, {"text INVISIBLE", "?", false},
	},
}

// drawEncoding returns a ciphertext as some application might store it.
func drawEncoding(t testing.TB, random *rand.Rand, blob []byte, place hidingPlace) []byte {
	if random.IntN(3) > 0 {
		fitting := slices.DeleteFunc(slices.Clone(migratetest.Encodings), func(e migratetest.Encoding) bool {
			// A census undoes three levels of escapes, and a JSON document or an array adds one.
			isTooDeep := place.value != "?" && strings.HasSuffix(e.Name, "in JSON twice")
			return isTooDeep || !e.IsText && !place.isBinary
		})
		e := fitting[random.IntN(len(fitting))]
		t.Logf("drew the encoding %q", e.Name)
		return e.Encode(blob)
	}
	text := base64.StdEncoding.EncodeToString(blob)
	forms := []string{
		text, "v1:" + text, "v1." + base64.RawURLEncoding.EncodeToString(blob) + ".aXY.ZGF0YQ", hex.EncodeToString(blob),
		"token=" + url.QueryEscape(text), base64.StdEncoding.EncodeToString([]byte(`{"edk":"` + text + `"}`)),
		"Dear reader, the key is\n" + text[:64] + "\n" + text[64:] + "\nRegards",
	}
	if place.isBinary {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		if _, err := io.WriteString(w, strings.Repeat(text, 2)); err != nil || w.Close() != nil {
			t.Fatal("gzip has failed")
		}
		forms = append(forms[:2], string(blob), "\x08\x01\x12"+string(blob)+"\xff\x00", packed.String())
	}
	return []byte(forms[random.IntN(len(forms))])
}

// Each round plants one ciphertext in a new table, among ordinary data, and runs a job on that table during the search.
// The key of the ciphertext must stay, and an unused key must go.
func TestRetireFindsAPlantedCiphertext(t *testing.T) {
	d := startDev(t)
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		u := searchUser{s, d}
		u.createKeyTable()
		places := hidingPlaces[s.kind]
		if s.kind == "mysql" {
			places = hidingPlaces["mariadb"]
		}
		random := rand.New(rand.NewPCG(*tableSeed, 0))
		jobs := tableJobs(s.kind)
		random.Shuffle(len(jobs), func(i, j int) { jobs[i], jobs[j] = jobs[j], jobs[i] })
		for round := range 8 * int(*tableSeeds) {
			place := places[random.IntN(len(places))]
			name := fmt.Sprintf("TABLE_NAME_%d", round)
			key := []string{"", " PRIMARY KEY"}[random.IntN(2)]
			earlier := strings.Replace(s.sql(name), "app_keys", "app_archive", 1)
			for _, table := range []string{name, earlier} {
				s.exec(fmt.Sprintf("CREATE TABLE %s (id int%s, prose text, v %s)", table, key, place.columnType))
			}
			needed, blob := u.newKey()
			for id, planted := 0, random.IntN(10); id < 10; id++ {
				value := bytes.Repeat([]byte("Lorem ipsum dolor sit amet. "), id)
				if id == planted {
					value = drawEncoding(t, random, blob, place)
				}
				var parameter any = string(value)
				if strings.Contains(place.columnType, "bytea") || place.isBinary {
					parameter = value
				}
				s.exec("INSERT INTO "+name+" (id, prose, v) VALUES (?, REPEAT('consectetur, ', 30), "+place.value+")", id, parameter)
			}
			flags := [][]string{nil, {"--table", "app_keys", "--key", "id", "--column", "wrapped"}}[random.IntN(2)]
			job := jobs[round%len(jobs)]
			names := strings.NewReplacer("THIS", s.sql(name), "EARLIER", earlier)
			for _, statement := range job.before {
				s.exec(names.Replace(statement))
			}
			var statements []string
			for _, statement := range job.run {
				statements = append(statements, names.Replace(statement))
			}
			t.Logf("round %d: %+v, job %q", round, place, job.name)
			column := regexp.MustCompile(fmt.Sprintf(`app_(keys|archive)_%d(_old)?\.v`, round))
			s.duringSearch(statements, func() {
				if out := u.retire(clierr.ExitVerification, needed, s.url(), flags...); !column.MatchString(out) {
					t.Errorf("round %d: the error does not name %s: %s", round, column, out)
				}
			})
			unused, _ := u.newKey()
			if out := u.retire(clierr.ExitOK, unused, s.url(), flags...); !strings.Contains(out, "is retired") {
				t.Errorf("%+v: an unused key was not retired: %s", place, out)
			}
		}
	})
}

func TestRetireStopsAtWhatItCannotRead(t *testing.T) {
	d := startDev(t)
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		u := searchUser{s, d}
		u.createKeyTable()
		key, blob := u.newKey()
		want := func(code int, db, flags string, texts ...string) {
			t.Helper()
			out := u.retire(code, key, db, strings.Fields("--dry-run "+flags)...)
			for _, text := range texts {
				if !strings.Contains(out, text) {
					t.Errorf("with %q, the output lacks %q: %s", flags, text, out)
				}
			}
		}
		const named = "--table app_keys --key id --column wrapped "
		s.exec("CREATE TABLE TABLE_NAME_other (tenant int, v text)")
		user := "reader"
		if s.kind != "postgres" {
			user += "@localhost"
		}
		s.exec("CREATE USER " + user)
		s.exec("GRANT SELECT (id, wrapped) ON TABLE_NAME TO " + user)
		reader := strings.NewReplacer("meridian@", "reader@", "root@", "reader@").Replace(s.url())
		want(clierr.ExitVerification, reader, named, "cannot be read", "GRANT SELECT ON")
		if s.kind == "postgres" { // a table without any readable column is named once
			want(clierr.ExitVerification, reader, named, "public.app_keys.note (", "public.app_keys_other (")
		}
		want(clierr.ExitOK, reader, named+"--allow-unreadable", "not read")
		want(clierr.ExitOK, reader, named+"--exclude *", "all other columns", "--exclude '*'")
		want(clierr.ExitUsage, s.url(), "--exclude absent", "matches no table")
		want(clierr.ExitVerification, s.url(), "--exclude *", "no ciphertext found")
		want(clierr.ExitVerification, s.url(), named+"--where id>1", "no ciphertext found")

		// --where filters only the named column, and --exclude never leaves that column out.
		text := base64.StdEncoding.EncodeToString(blob)
		s.exec("UPDATE TABLE_NAME SET note = ? WHERE id = 2", text)
		want(clierr.ExitVerification, s.url(), named+"--where id=1", "app_keys.note: 2")
		want(clierr.ExitOK, s.url(), named+"--exclude app_keys.note", "excluded")
		s.exec("UPDATE TABLE_NAME SET wrapped = note, note = NULL WHERE id = 2")
		want(clierr.ExitVerification, s.url(), named+"--exclude app_keys", "still needed")
		s.exec("DELETE FROM TABLE_NAME WHERE id = 2")

		// No grant helps here. --allow-unreadable still searches the rows that the user may read.
		if s.kind != "postgres" {
			s.exec("GRANT SELECT ON app.* TO " + user)
			want(clierr.ExitOK, reader, "", "app.app_keys_other (v)")
			s.exec("ALTER TABLE TABLE_NAME_other ENGINE = MyISAM")
			s.exec("INSERT INTO TABLE_NAME_other VALUES (1, ?)", text)
			want(clierr.ExitVerification, reader, "", "still needed")
			s.exec("ALTER TABLE TABLE_NAME_other MODIFY v longtext")
			s.exec("INSERT INTO TABLE_NAME_other VALUES (2, REPEAT('x', 9000000)), (3, REPEAT('x', 9000000))")
			s.exec("DELETE FROM TABLE_NAME_other WHERE tenant = 1")
			want(clierr.ExitVerification, reader, "", "16 MiB", "--exclude app.app_keys_other", "--allow-unreadable")
			return
		}
		s.exec("GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader")
		want(clierr.ExitOK, reader, "", "public.app_keys_other (v)")
		s.exec("ALTER TABLE app_keys_other ENABLE ROW LEVEL SECURITY")
		s.exec("CREATE POLICY own ON app_keys_other USING (tenant = 1)")
		want(clierr.ExitVerification, reader, "", "app_keys_other", "--allow-unreadable")
		s.exec("INSERT INTO app_keys_other VALUES (1, ?)", text)
		want(clierr.ExitVerification, reader, "--allow-unreadable", "still needed")
	})
}

// Something that fails a plain SELECT of a table must not hide that table's readable rows.
func TestRetireSearchesAroundWhatPostgresRejects(t *testing.T) {
	u := searchUser{startDatabase(t, "postgres"), startDev(t)}
	key, blob := u.newKey()
	text := base64.StdEncoding.EncodeToString(blob)
	wantNeeded := func(db, place string) {
		t.Helper()
		out := u.retire(clierr.ExitVerification, key, db, "--allow-unreadable")
		if !strings.Contains(out, "first in "+place) {
			t.Errorf("the error does not name %s: %s", place, out)
		}
	}

	u.exec("CREATE FOREIGN DATA WRAPPER broken")
	u.exec("CREATE SERVER archive FOREIGN DATA WRAPPER broken")
	u.exec("CREATE TABLE orders (year int, v text) PARTITION BY LIST (year)")
	u.exec("CREATE TABLE recent PARTITION OF orders DEFAULT")
	u.exec("INSERT INTO orders VALUES (2, ?)", text)
	u.exec("CREATE FOREIGN TABLE archived PARTITION OF orders FOR VALUES IN (1) SERVER archive")
	wantNeeded(u.url(), "public.recent.v")

	// The name is in Latin-1, which the server cannot send to a client in UTF-8.
	u.exec("CREATE DATABASE legacy TEMPLATE template0 ENCODING 'SQL_ASCII' LC_COLLATE 'C' LC_CTYPE 'C'")
	legacyURL := strings.Replace(u.url(), "/postgres?", "/legacy?", 1)
	legacy, err := sql.Open("pgx", legacyURL)
	u.must(err)
	_, err = legacy.ExecContext(t.Context(), `CREATE TABLE people AS SELECT E'Ren\xe9'::text AS name, '`+text+`'::text AS v`)
	u.must(errors.Join(err, legacy.Close()))
	wantNeeded(legacyURL, "public.people.v")
}

// MariaDB adds the end of a version's validity to the primary key, but a migration does not take it as a key.
func TestCensusPrintsTheKeyOfAVersionedTable(t *testing.T) {
	u := searchUser{startDatabase(t, "mariadb"), startDev(t)}
	_, blob := u.newKey()
	u.exec(`CREATE TABLE TABLE_NAME (id int PRIMARY KEY, v text, since timestamp(6) AS ROW START,
		till timestamp(6) AS ROW END, PERIOD FOR SYSTEM_TIME (since, till)) WITH SYSTEM VERSIONING`)
	u.exec("INSERT INTO TABLE_NAME (id, v) VALUES (1, ?)", base64.StdEncoding.EncodeToString(blob))
	u.exec("DELETE FROM TABLE_NAME")
	const want = "--table app.app_keys --key id --column v"
	if out := u.run(clierr.ExitOK, "key", "census", "--db", u.url(), "--output", "json"); !strings.Contains(out, want) {
		t.Errorf("the output lacks %q: %s", want, out)
	}
}

// BenchmarkDatabaseCensus compares a census of a whole database with pg_dump into a pipe. Each row has about 3 KB of
// prose, JSON and random bytes. The larger database has -tables.rows rows. The last has 3,000 tables of ten rows.
func BenchmarkDatabaseCensus(b *testing.B) {
	s := startDatabase(b, "postgres")
	for _, rows := range []int{*tableRows / 10, *tableRows} {
		b.Run(fmt.Sprint(rows), func(b *testing.B) {
			s.exec("DROP TABLE IF EXISTS TABLE_NAME")
			s.exec(fmt.Sprintf(`CREATE TABLE TABLE_NAME AS SELECT i AS id,
	repeat('The order ' || i || ' was shipped on Monday, and the customer has paid for it. ', 15) AS prose,
	(SELECT jsonb_agg(jsonb_build_object('item', md5((i * j)::text), 'count', j)) FROM generate_series(1, 16) j) AS doc,
	(SELECT string_agg(sha512((i * j)::text::bytea), '') FROM generate_series(1, 16) j) AS payload
FROM generate_series(1, %d) i`, rows))
			s.exec("VACUUM TABLE_NAME")
			compareWithDump(b, s)
		})
	}
	b.Run("3000 tables", func(b *testing.B) {
		s.exec("DROP TABLE IF EXISTS TABLE_NAME")
		for i := range 3000 {
			s.exec(fmt.Sprintf(`CREATE TABLE TABLE_NAME_%[1]d (id int PRIMARY KEY, prose text);
INSERT INTO TABLE_NAME_%[1]d SELECT i, repeat('The order was shipped. ', 10) FROM generate_series(1, 10) i`, i))
		}
		s.exec("VACUUM ANALYZE")
		compareWithDump(b, s)
	})
}

func compareWithDump(b *testing.B, s *databaseServer) {
	var dump, census time.Duration
	for b.Loop() {
		took, _ := timeIntoPipe(b, "pg_dump", s.url())
		dump += took
		took, peakKB := timeIntoPipe(b, harness.Binary, "key", "census", "--db", s.url())
		census += took
		b.ReportMetric(float64(peakKB)/1000, "peak-MB")
	}
	b.ReportMetric(census.Seconds()/dump.Seconds(), "ratio")
}

func timeIntoPipe(b *testing.B, name string, args ...string) (took time.Duration, peakKB int64) {
	c := exec.CommandContext(b.Context(), name, args...)
	c.Stdout = io.Discard
	started := time.Now()
	if err := c.Run(); err != nil {
		b.Fatalf("%s: %v", c, err)
	}
	return time.Since(started), c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
}
