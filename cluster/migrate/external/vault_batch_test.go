package external

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"meridian/cluster/keys/transit"
	"meridian/cluster/migrate/rowfile"
)

// limitedVault is a fake Vault. It rejects a request that has more than maxStrings JSON strings, or that contains
// longCiphertext. It "decrypts" a ciphertext by removing the prefix "vault:v1:".
type limitedVault struct {
	maxStrings int
	rejection  response
	rejected   atomic.Int64
}

var longCiphertext = []byte("vault:v1:" + strings.Repeat("A", 400))

func (v *limitedVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Items []transit.Item `json:"batch_input"`
	}
	body, err := io.ReadAll(r.Body)
	switch {
	case r.Method == http.MethodGet:
		fmt.Fprint(w, vaultKey.body)
	case err != nil || json.Unmarshal(body, &request) != nil:
		http.NotFound(w, r)
	case bytes.Count(body, []byte(`"`))/2 > v.maxStrings || bytes.Contains(body, longCiphertext):
		v.rejected.Add(1)
		http.Error(w, v.rejection.body, v.rejection.status)
	default:
		var results []string
		for _, item := range request.Items {
			results = append(results, `{"plaintext":"`+strings.TrimPrefix(item.Ciphertext, "vault:v1:")+`"}`)
		}
		fmt.Fprintf(w, `{"data":{"batch_results":[%s]}}`, strings.Join(results, ","))
	}
}

// fullBatch returns 500 rows, each of which decrypts to its own id. They have both a context and associated data, so they
// put as many JSON strings into a request as possible.
func fullBatch() (rows []*rowfile.Row) {
	for i := range 500 {
		row := &rowfile.Row{ID: fmt.Sprint(i)}
		row.Blob = base64.StdEncoding.AppendEncode([]byte("vault:v1:"), []byte(row.ID))
		row.ReadContext([]byte(`{"vault_context":"YQ==","vault_associated_data":"Yg=="}`))
		rows = append(rows, row)
	}
	return rows
}

// countFailures decrypts rows, and checks the plaintexts of those that do not fail.
func countFailures(t *testing.T, source Source, rows []*rowfile.Row) (failed int) {
	t.Helper()
	results, err := source.Decrypt(t.Context(), rows)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range results {
		if r.Err != nil {
			failed++
		} else if string(r.Data) != rows[i].ID {
			t.Fatalf("row %d has the plaintext %q", i, string(r.Data))
		}
	}
	return failed
}

var tooManyStrings = response{400, `{"errors":["input JSON exceeded number of strings"]}`}

// By default, OpenBao rejects a request with more than 1,000 JSON strings. Decrypting 500 rows must stay within that
// limit in every request.
func TestBatchesFitTheDefaultsOfOpenBao(t *testing.T) {
	server := &limitedVault{maxStrings: 1000, rejection: tooManyStrings}
	if failed := countFailures(t, startVault(t, server), fullBatch()); failed > 0 || server.rejected.Load() > 0 {
		t.Errorf("%d rows failed, and %d requests were rejected; want none", failed, server.rejected.Load())
	}
}

// The server accepts only 300 JSON strings per request. Whatever form its rejection takes, the client shrinks its
// requests until they fit, which takes two rejections. The client remembers that size, so a second batch causes no
// rejection.
func TestBatchesShrinkOnceToTheServersLimit(t *testing.T) {
	for _, rejection := range []response{
		tooManyStrings,
		{500, `{"errors":["JSON array exceeds allowed element count"]}`},
		{500, `{"errors":["JSON payload exceeds allowed token count"]}`},
		{413, `{"errors":["http: request body too large"]}`},
		{413, `<html>`},
		{400, `<html>`},
	} {
		server := &limitedVault{maxStrings: 300, rejection: rejection}
		source := startVault(t, server)
		failed := countFailures(t, source, fullBatch()) + countFailures(t, source, fullBatch())
		if rejected := server.rejected.Load(); failed > 0 || rejected != 2 {
			t.Errorf("%v: %d rows failed, and %d requests were rejected; want 0 and 2", rejection, failed, rejected)
		}
	}
}

// The server rejects any request with one oversized ciphertext. Only that row of the 500 fails, and the size of later
// requests is not reduced.
func TestRowAboveALimitFailsAloneAndShrinksNoOtherBatch(t *testing.T) {
	source := startVault(t, &limitedVault{maxStrings: 1000, rejection: response{413, ``}})
	rows := fullBatch()
	rows[470].Blob = longCiphertext
	if failed := countFailures(t, source, rows); failed != 1 || source.RowsPerCall() != vaultRowsPerCall {
		t.Errorf("%d rows failed, calls have %d rows; want 1 and %d", failed, source.RowsPerCall(), vaultRowsPerCall)
	}
}
