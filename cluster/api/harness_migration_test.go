package api

import (
	"cmp"
	"encoding/base64"
	"net/http/httptest"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// batches is a fixture for the actions that migrate data keys: a region that acts as both source and destination, and a
// client for it.
type batches struct {
	*harness
	client *client.Client
	public []byte // the public key under which data keys are exported to this region (its transport key)
}

func newBatches(tb testing.TB) *batches {
	tb.Helper()
	b := &batches{harness: newHarness(tb, Limits{})}
	b.serve(tb)
	b.rotateTransport(tb)
	return b
}

// serve points the client at the harness's server.
func (b *batches) serve(tb testing.TB) {
	tb.Helper()
	listener := httptest.NewServer(b.server)
	tb.Cleanup(listener.Close)
	c, err := client.New(client.Config{
		Endpoints: []string{listener.URL}, Now: b.clock.now,
		AccessKeyID: cmp.Or(b.accessKey, testAccessKey), Secret: crypto.Secret(cmp.Or(b.secret, testSecret)),
	})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	b.client = c
}

// as returns a copy whose client signs as the given user.
func (b *batches) as(tb testing.TB, user *harness) *batches {
	tb.Helper()
	other := &batches{harness: user, public: b.public}
	other.serve(tb)
	return other
}

// rotateTransport creates a new transport key, the key pair under which data keys are exported to this region. It then
// fetches the public key.
func (b *batches) rotateTransport(tb testing.TB) {
	tb.Helper()
	if _, err := b.client.CallMeridian(tb.Context(), "RotateTransportKey", nil, nil); err != nil {
		tb.Fatal(err)
	}
	var k struct{ PublicKey []byte }
	if _, err := b.client.CallMeridian(tb.Context(), "GetTransportKey", nil, &k); err != nil {
		tb.Fatal(err)
	}
	b.public = k.PublicKey
}

// rows calls a migration action, with this region as both source and destination. The trailing arguments are names and
// values, in turn, that override the default parameters.
func (b *batches) rows(tb testing.TB, action string, body []byte, changes ...string) ([]byte, error) {
	p := with(params{"From": testRegionID, "To": testRegionID, "TransportKeyVersion": "1"}, changes...)
	response, err := b.client.CallRows(tb.Context(), action, p, body)
	return response.Body, err
}

// sealed is a row of a request that exports or tags data keys. It consists of a ciphertext and its encryption context.
type sealed struct{ blob, context string }

// exportBody builds the body of an export request.
func (b *batches) exportBody(tb testing.TB, items ...sealed) []byte {
	return append(rows.AppendBytes(nil, b.public), sealedBody(tb, items...)...)
}

// sealedBody encodes rows for a request body. A blob that is not Base64 is sent as it is.
func sealedBody(tb testing.TB, items ...sealed) (body []byte) {
	for _, row := range items {
		blob, err := base64.StdEncoding.DecodeString(row.blob)
		if err != nil {
			blob = []byte(row.blob)
		}
		body = rows.AppendBytes(rows.AppendBytes(body, blob), canonicalOf(tb, row.context))
	}
	return body
}

func canonicalOf(tb testing.TB, text string) []byte {
	tb.Helper()
	c, err := crypto.ParseContext([]byte(text))
	if err != nil {
		tb.Fatal(err)
	}
	return c.Canonical()
}

// importBody builds the body of an ImportDataKeys request. The parameter message holds the exported data keys. Each row
// gives the destination key and encryption context for one of them.
func importBody(tb testing.TB, message []byte, items ...sealedFor) []byte {
	body := rows.AppendMessage(nil, message)
	for _, row := range items {
		id, ok := crypto.ParseKeyID(row.key)
		if !ok {
			tb.Fatalf("%q is not a key id", row.key)
		}
		body = rows.AppendBytes(append(body, id[:]...), canonicalOf(tb, row.context))
	}
	return body
}

// sealedFor is a row of an import request: the destination's key and encryption context.
type sealedFor struct{ key, context string }

// outcome is the result of one row.
type outcome struct {
	tag  string
	blob string // the new ciphertext in Base64; only ImportDataKeys returns one
	code string
}

// outcomes parses the rows of a response. Pass true as the last argument for ImportDataKeys, whose successful rows also
// have a ciphertext.
func outcomes(tb testing.TB, r *rows.Reader, blobs bool) (all []outcome) {
	tb.Helper()
	for r.More() {
		tag, rowErr := r.Outcome()
		o := outcome{tag: string(tag)}
		switch {
		case rowErr != nil:
			o.code = rowErr.Code
		case blobs:
			o.blob = base64.StdEncoding.EncodeToString(r.Bytes())
		}
		all = append(all, o)
	}
	if r.Err() != nil {
		tb.Fatal(r.Err())
	}
	return all
}

// export exports rows, and requires the call as a whole to succeed.
func (b *batches) export(tb testing.TB, body []byte, changes ...string) (message []byte, all []outcome) {
	tb.Helper()
	response, err := b.rows(tb, "ExportDataKeys", body, changes...)
	if err != nil {
		tb.Fatal(err)
	}
	r := rows.NewReader(response)
	message = r.Message()
	return message, outcomes(tb, r, false)
}
