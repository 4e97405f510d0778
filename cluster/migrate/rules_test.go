package migrate

import (
	"errors"
	"os"
	"strings"
	"testing"

	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

func mustContext(t *testing.T, text string) crypto.Context {
	t.Helper()
	c, err := crypto.ParseContext([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// The rule NAME=VALUE sets a pair of the encryption context, and the rule NAME removes it. Other pairs are kept.
func TestContextRules(t *testing.T) {
	for _, c := range []struct{ rules, from, want string }{
		{"app=pay", "", `{"app":"pay"}`},
		{"app=pay", `{"app":"old","row":"1"}`, `{"app":"pay","row":"1"}`},
		{"app", `{"app":"old","row":"1"}`, `{"row":"1"}`},
		{"app", `{"app":"old"}`, ``},
		{"app=", `{"app":"old"}`, `{"app":""}`},
		{"app=a=b", ``, `{"app":"a=b"}`},
		{"none|app=x", `{"row":"1"}`, `{"row":"1","app":"x"}`},
	} {
		rules, err := ParseContextRules(strings.Split(c.rules, "|"))
		if err != nil {
			t.Fatal(err)
		}
		got, err := rules.Map(mustContext(t, c.from))
		if err != nil || !got.Equal(mustContext(t, c.want)) {
			t.Errorf("%s of %s is %v, %v; want %s", c.rules, c.from, got.Pairs(), err, c.want)
		}
	}
	for _, bad := range [][]string{{"=x"}, {""}, {"a=1", "a=2"}, {"a", "a=1"}, {"a=\xff"}} {
		if _, err := ParseContextRules(bad); err == nil {
			t.Errorf("the rules %q were accepted, want an error", bad)
		}
	}
}

// A row fails if a rule makes its context even one byte longer than the limit.
func TestMappedContextIsLimited(t *testing.T) {
	room := crypto.MaxContextBytes - len(`{"a":"","b":"x"}`)
	for extra, fails := range map[int]bool{0: false, 1: true} {
		rules, err := ParseContextRules([]string{"a=" + strings.Repeat("v", room+extra)})
		if err != nil {
			t.Fatal(err)
		}
		row := &rowfile.Row{Context: mustContext(t, `{"b":"x"}`)}
		Rules{Contexts: rules}.Apply(row)
		if (row.Err != nil) != fails || fails && row.Err.Code != rowfile.CodeContext {
			t.Errorf("%d bytes over the limit: got %v, want a context error: %t", extra, row.Err, fails)
		}
	}
}

// A history row can outlive the tenant's row in which its context is looked up.
func TestSkippedRowNeedsNoContext(t *testing.T) {
	const uuid = "ssssss\x40s\x80sssssss"
	blob := "\x01\x01\x00\x04cn-a" + uuid + uuid + strings.Repeat("\xfb", 72)
	key := blobKeyID([]byte(blob))
	skip := Rules{Skip: map[string]bool{key: true}}
	for name, c := range map[string]struct {
		rules      Rules
		blob, code string
		want       string
	}{
		"skipped key":         {skip, blob, rowfile.CodeContext, "skipped"},
		"key not selected":    {Rules{Only: &Selection{}}, blob, rowfile.CodeContext, "skipped"},
		"row that moves":      {Rules{}, blob, rowfile.CodeContext, rowfile.CodeContext},
		"other error":         {skip, blob, rowfile.CodeSyntax, rowfile.CodeSyntax},
		"several ciphertexts": {skip, blob + blob, rowfile.CodeContext, rowfile.CodeNoBlob},
	} {
		row := &rowfile.Row{Blob: []byte(c.blob)}
		row.Reject(c.code, "invalid")
		c.rules.Apply(row)
		got := "moved"
		if row.Err != nil {
			got = row.Err.Code
		} else if row.Skip {
			got = "skipped"
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// If rules change the context, CSV output has the new context in a column, which is added if the input lacks it.
func TestNewContextsOfCSV(t *testing.T) {
	columns := rowfile.DefaultColumns
	columns.NewContexts = true
	for input, want := range map[string]string{
		"id,ciphertext\n1,QUFB\n":                                   "id,ciphertext,context,from,status\n1,QkJC,\"{\"\"a\"\":\"\"b\"\"}\",a/k/v,moved\n",
		"id,ciphertext,context\n1,QUFB,\"{\"\"x\"\":\"\"y\"\"}\"\n": "id,ciphertext,context,from,status\n1,QkJC,\"{\"\"a\"\":\"\"b\"\",\"\"x\"\":\"\"y\"\"}\",a/k/v,moved\n",
		"ciphertext,context_to\nQUFB,{}\n":                          "ciphertext,context_to,context,from,status\nQkJC,{},,a/k/v,moved\n",
	} {
		c, err := rowfile.NewCSV(strings.NewReader(input), ',', columns)
		if err != nil {
			t.Fatal(err)
		}
		rules, err := ParseContextRules([]string{"a=b"})
		if err != nil {
			t.Fatal(err)
		}
		row, err := RuledFormat{c, Rules{Contexts: rules}}.Next()
		if err != nil || row.Err != nil {
			t.Fatalf("row, err = %+v, %v; want no error", row, err)
		}
		got := string(c.AppendRow(c.Header(), row, &rowfile.Outcome{Status: rowfile.Moved, Blob: []byte("BBB"), From: "a/k/v"}))
		if got != want {
			t.Errorf("%q becomes\n%q, want\n%q", input, got, want)
		}
	}
}

// A migration with rules that change the encryption context must refuse to start if its output cannot store the new
// contexts. Otherwise the new ciphertexts could never be decrypted.
func TestContextRulesNeedAStoreThatWritesContexts(t *testing.T) {
	method := &migratetest.Mirror{Size: 1}
	cfg := testConfig(t, memdir.New(t), testInput(10), method)
	var err error
	if cfg.Rules.Contexts, err = ParseContextRules([]string{"a=b"}); err != nil {
		t.Fatal(err)
	}
	cfg.Store = struct{ RowStore }{cfg.Store} // hides the store's support for contexts
	if last, err := Run(t.Context(), cfg); !errors.Is(err, ErrNoContexts) || last.Rows != 0 {
		t.Errorf("Run returned %+v, %v; want ErrNoContexts and Rows = 0", last, err)
	}
	if _, err := os.Stat(cfg.Journal); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a run that was refused has a journal: %v", err)
	}
}
