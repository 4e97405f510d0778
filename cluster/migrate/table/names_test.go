package table

import (
	"reflect"
	"strings"
	"testing"

	"meridian/crypto/fuzztest"
)

func TestParseTable(t *testing.T) {
	for _, test := range []struct{ text, schema, name, wantErr string }{
		{"keys", "", "keys", ""},
		{"app.keys", "app", "keys", ""},
		{`"my.app"."data keys"`, "my.app", "data keys", ""},
		{`"a""b"`, "", `a"b`, ""},
		{`app."x; DROP TABLE y --"`, "app", "x; DROP TABLE y --", ""},
		{"x; DROP TABLE y", "", "x; DROP TABLE y", ""},
		{"", "", "", "empty"},
		{".keys", "", "", "empty"},
		{"app.", "", "", "empty"},
		{`""`, "", "", "empty"},
		{"a.b.c", "", "", "at most two parts"},
		{`"app`, "", "", "closing quote is missing"},
		{`"app"keys`, "", "", "only a dot may follow the closing quote"},
		{"a\x00b", "", "", "zero byte"},
	} {
		schema, name, err := parseTable(test.text, postgresQuote)
		switch {
		case test.wantErr == "" && (err != nil || schema != test.schema || name != test.name):
			t.Errorf("%q was parsed as %q, %q, %v; want %q, %q and no error",
				test.text, schema, name, err, test.schema, test.name)
		case test.wantErr != "" && (err == nil || !strings.Contains(err.Error(), test.wantErr)):
			t.Errorf("%q: %v, want %q", test.text, err, test.wantErr)
		}
	}
}

// Any quoted schema and table name parses back to itself, so no name can escape its quotes.
func FuzzQuoteName(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add("keys", "app")
	f.Add(`"`, "`")
	f.Add(`a"."b`, `x" --`)
	f.Fuzz(func(t *testing.T, schema, name string) {
		if checkName(schema) != nil || checkName(name) != nil {
			return
		}
		for _, quote := range []byte{postgresQuote, mySQLQuote} {
			text := quoteName(schema, quote) + "." + quoteName(name, quote)
			s, n, err := parseTable(text, quote)
			if err != nil || s != schema || n != name {
				t.Errorf("%s: parseTable() returned %q, %q, %v; want %q and %q",
					text, s, n, err, schema, name)
			}
		}
	})
}

func TestSpecCheck(t *testing.T) {
	good := Spec{Table: "t", Key: "id", Blob: "b", Context: "c", To: "d", Where: "x > 1"}
	if err := good.Check(); err != nil {
		t.Error(err)
	}
	for want, spec := range map[string]Spec{
		"table: a name is empty":             {Key: "id", Blob: "b"},
		"key column: a name is empty":        {Table: "t", Blob: "b"},
		"ciphertext column: a name is empty": {Table: "t", Key: "id"},
		`"id" is given for two purposes`:     {Table: "t", Key: "id", Blob: "id"},
		`"b" is given for two purposes`:      {Table: "t", Key: "id", Blob: "b", Context: "b"},
		"the condition is empty":             {Table: "t", Key: "id", Blob: "b", Where: "  "},
	} {
		if err := spec.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", spec, err, want)
		}
	}
}

func TestColumnsMatchInOtherSpellings(t *testing.T) {
	columns := map[string]column{"tenant_id": {}, "ID": {}, "wrappedKey": {}, "ctx": {}, "CTX": {}, "_": {}}
	given := Spec{Key: "Tenant ID, id", Blob: "wrapped_key", Context: "CTX", To: "Ctx"}
	got := given.spelledAs(columns)
	// To stays as it is, and is not found, because two columns match.
	want := Spec{Key: "tenant_id,ID", Blob: "wrappedKey", Context: "CTX", To: "Ctx"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
