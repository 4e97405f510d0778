//go:build databases

package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
)

func TestRetireSaysWhatItHasSearched(t *testing.T) {
	u := searchUser{startDatabase(t, "postgres"), startDev(t)}
	u.createKeyTable()
	key, blob := u.newKey()
	text := base64.StdEncoding.EncodeToString(blob)
	want := func(out, pattern string) {
		t.Helper()
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("the output does not match %q: %s", pattern, out)
		}
	}
	check := func(code int, flags ...string) string {
		t.Helper()
		return u.retire(code, key, u.url(), append(flags, "--dry-run")...)
	}

	// An export with its own name for the column is searched beside the database.
	export := filepath.Join(t.TempDir(), "export")
	u.must(os.WriteFile(export, []byte("id,wrapped\n7,"+text+"\n"), 0o600))
	exportFlags := []string{"--census", export, "--format", "csv", "--col-ciphertext", "wrapped"}
	want(check(clierr.ExitVerification, exportFlags...), "first in .*export: 7")

	// A filter hides no row, unless its column is excluded.
	filter := []string{"--table", "app_keys", "--key", "id", "--column", "wrapped", "--where", "id = 1"}
	u.exec("UPDATE app_keys SET wrapped = ? WHERE id = 2", text)
	want(check(clierr.ExitVerification, filter...), "first in public.app_keys.wrapped: 2")
	want(check(clierr.ExitOK, append(filter, "--exclude", "app_keys.wrapped")...), "excluded +public.app_keys.wrapped")
	u.exec("DELETE FROM app_keys WHERE id = 2")

	// A row's key can be a session token.
	const token = "k7fz2m9qsecretsecret"
	u.exec("CREATE TABLE sessions (token text PRIMARY KEY, v text)")
	u.exec("INSERT INTO sessions VALUES (?, ?)", token, text)
	want(check(clierr.ExitVerification), `first in public.sessions.v: k7fz2m9q…\)`)
	want(u.run(clierr.ExitOK, "key", "census", "--db", u.url(), "--list"), token)
	want(u.run(clierr.ExitOK, "key", "census", "--db", u.url(), "--output", "json"), token)
	u.exec("DELETE FROM sessions")

	// An array of integers can hold bytes, although each of its elements is short.
	for _, element := range []string{"smallint", "integer", "bigint"} {
		u.exec(fmt.Sprintf("CREATE TABLE lists AS SELECT ARRAY%s::%s[] AS v",
			strings.ReplaceAll(fmt.Sprint(blob), " ", ","), element))
		want(check(clierr.ExitVerification), "first in public.lists.v")
		u.exec("DROP TABLE lists")
	}

	// The safest way out comes first.
	u.exec("CREATE USER reader")
	u.exec("GRANT SELECT ON app_keys TO reader")
	reader := strings.Replace(u.url(), "meridian@", "reader@", 1)
	want(u.retire(clierr.ExitVerification, key, reader), `GRANT .*--exclude public.sessions\).*--allow-unreadable`)

	// The text lists 20 tables, and JSON any number.
	for i := range 18 {
		u.exec(fmt.Sprintf("CREATE TABLE tenant%d (v text)", i))
	}
	want(check(clierr.ExitOK), `(?s)in 20 tables.*public.tenant7 \(v\)`)
	u.exec("CREATE TABLE last (v text)")
	if out := check(clierr.ExitOK); strings.Contains(out, "tenant7") || !strings.Contains(out, "in 21 tables") {
		t.Errorf("want only the totals of 21 tables: %s", out)
	}
	want(check(clierr.ExitOK, "--output", "json"), "public.tenant7")
}
