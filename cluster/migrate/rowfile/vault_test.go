package rowfile

import (
	"strings"
	"testing"
)

var vaultColumns = Columns{Blob: "ciphertext", Context: "context", SourceKey: "source_key", AssociatedData: "associated_data"}

// firstRow parses a file of Vault ciphertexts, and returns its first row. It also returns the output that a migration
// writes once it has re-encrypted that row.
func firstRow(t *testing.T, text string) (row *Row, output string) {
	t.Helper()
	rows, err := DetectFormat(strings.NewReader(text), vaultColumns)
	if err == nil {
		row, err = rows.Next()
	}
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	var out []byte
	if format, ok := rows.(HeaderFormat); ok {
		out = format.Header()
	}
	return row, string(rows.AppendRow(out, row, &Outcome{Status: Moved, Blob: []byte("new")}))
}

// A Vault row's fields "context" and "associated_data" become the entries vault_context and vault_associated_data of
// its encryption context. The output row must have that encryption context too. An empty expected value means that the
// row must fail.
func TestParametersOfVaultBecomeTheContext(t *testing.T) {
	const both = `{"vault_associated_data":"NDI=","vault_context":"YQ=="}`
	const start = `{"ciphertext":"vault:v1:AAAA",`
	for text, want := range map[string]string{
		start + `"context":"YQ==","associated_data":"NDI="}`:                       both,
		start + `"associated_data":"NDI=","context":"Y\nQ=="}`:                     both,
		start + `"context":{"vault_context":"YQ=="},"associated_data":"NDI="}`:     both,
		start + `"associated_data":"NDI="}`:                                        `{"vault_associated_data":"NDI="}`,
		start + `"context":"","associated_data":null}`:                             `{}`,
		"ciphertext,context,associated_data\nvault:v1:AAAA,YQ==,NDI=\n":            both,
		"ciphertext\tassociated_data\nvault:v1:AAAA\tNDI=\n":                       `{"vault_associated_data":"NDI="}`,
		"id, ciphertext, context, associated_data\n1, vault:v1:AAAA, YQ==, NDI=\n": both,
		"ciphertext, context, associated_data\nvault:v1:AAAA, , \n":                `{}`,

		// A parameter that is malformed or contradicts the context fails the row, instead of being dropped.
		start + `"context":"YQ"}`:       "",
		start + `"associated_data":42}`: "",
		start + `"associated_data":"NDI=","context":{"vault_associated_data":"YQ=="}}`: "",
	} {
		row, output := firstRow(t, text)
		if want == "" {
			if row.Err == nil {
				t.Errorf("%q is accepted, with the context %v", text, ContextMap(row.Context))
			}
			continue
		}
		expected := &Row{}
		expected.ReadContext([]byte(want))
		if row.Err != nil || string(row.Blob) != "vault:v1:AAAA" || !row.Context.Equal(expected.Context) {
			t.Errorf("%q: %v, with the context %v; want %s", text, row.Err, ContextMap(row.Context), want)
		}
		if again, _ := firstRow(t, output); again.Err != nil || string(again.Blob) != "new" || !again.Context.Equal(expected.Context) {
			t.Errorf("%q comes out as %q: %v; want the new ciphertext in Base64, with %s", text, output, again.Err, want)
		}
	}
}

func TestSpaceAfterACommaIsTrimmedFromTheSourceKey(t *testing.T) {
	if row, _ := firstRow(t, "ciphertext, source_key\nvault:v1:AAAA, cards\n"); row.SourceKey != "cards" {
		t.Errorf("the source key is %q, want cards", row.SourceKey)
	}
}

func FuzzRowOfVault(f *testing.F) {
	f.Add(`"context":"YQ==","associated_data":"NDI=","source_key":"k"`)
	f.Add(`"context":{"vault_context":"YQ=="},"Associated_Data":""`)
	f.Fuzz(func(t *testing.T, fields string) {
		rows := NewJSONLines(strings.NewReader(`{"ciphertext":"vault:v1:AAAA",`+fields+"}"), vaultColumns)
		row, err := rows.Next()
		if err != nil || row.Err != nil {
			return
		}
		line := rows.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte("new")})
		again, err := NewJSONLines(strings.NewReader(string(line)), vaultColumns).Next()
		if err != nil || again.Err != nil || !again.Context.Equal(row.Context) {
			t.Errorf("%q comes out as %q, in another context: %v", fields, line, err)
		}
	})
}
