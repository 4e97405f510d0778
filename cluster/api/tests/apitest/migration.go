package apitest

import (
	"cmp"
	"encoding/base64"
	"net/http/httptest"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// Batches is a fixture for the actions that migrate data keys: a region that acts as both source and destination, and a
// client for it.
type Batches struct {
	*Harness
	Client *client.Client
	Public []byte // the public key under which data keys are exported to this region (its transport key)
}

func NewBatches(tb testing.TB) *Batches {
	tb.Helper()
	b := &Batches{Harness: NewHarness(tb, api.Limits{})}
	b.Serve(tb)
	b.RotateTransport(tb)
	return b
}

// Serve points the client at the harness's server.
func (b *Batches) Serve(tb testing.TB) {
	tb.Helper()
	listener := httptest.NewServer(b.Server)
	tb.Cleanup(listener.Close)
	c, err := client.New(client.Config{
		Endpoints: []string{listener.URL}, Now: b.Clock.Now,
		AccessKeyID: cmp.Or(b.AccessKey, AccessKey), Secret: crypto.Secret(cmp.Or(b.Secret, Secret)),
	})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	b.Client = c
}

// As returns a copy whose client signs as the given user.
func (b *Batches) As(tb testing.TB, user *Harness) *Batches {
	tb.Helper()
	other := &Batches{Harness: user, Public: b.Public}
	other.Serve(tb)
	return other
}

// RotateTransport creates a new transport key, the key pair under which data keys are exported to this region. It then
// fetches the public key.
func (b *Batches) RotateTransport(tb testing.TB) {
	tb.Helper()
	if _, err := b.Client.CallMeridian(tb.Context(), "RotateTransportKey", nil, nil); err != nil {
		tb.Fatal(err)
	}
	var k struct{ PublicKey []byte }
	if _, err := b.Client.CallMeridian(tb.Context(), "GetTransportKey", nil, &k); err != nil {
		tb.Fatal(err)
	}
	b.Public = k.PublicKey
}

// Rows calls a migration action, with this region as both source and destination. The trailing arguments are names and
// values, in turn, that override the default parameters.
func (b *Batches) Rows(tb testing.TB, action string, body []byte, changes ...string) ([]byte, error) {
	p := With(Params{"From": RegionID, "To": RegionID, "TransportKeyVersion": "1"}, changes...)
	response, err := b.Client.CallRows(tb.Context(), action, p, body)
	return response.Body, err
}

// Sealed is a row of a request that exports or tags data keys. It consists of a ciphertext and its encryption context.
type Sealed struct{ Blob, Context string }

// ExportBody builds the body of an export request.
func (b *Batches) ExportBody(tb testing.TB, items ...Sealed) []byte {
	return append(rows.AppendBytes(nil, b.Public), SealedBody(tb, items...)...)
}

// SealedBody encodes rows for a request body. A blob that is not Base64 is sent as it is.
func SealedBody(tb testing.TB, items ...Sealed) (body []byte) {
	for _, row := range items {
		blob, err := base64.StdEncoding.DecodeString(row.Blob)
		if err != nil {
			blob = []byte(row.Blob)
		}
		body = rows.AppendBytes(rows.AppendBytes(body, blob), canonicalOf(tb, row.Context))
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

// ImportBody builds the body of an ImportDataKeys request. The parameter message holds the exported data keys. Each row
// gives the destination key and encryption context for one of them.
func ImportBody(tb testing.TB, message []byte, items ...SealedFor) []byte {
	body := rows.AppendMessage(nil, message)
	for _, row := range items {
		id, ok := crypto.ParseKeyID(row.Key)
		if !ok {
			tb.Fatalf("%q is not a key id", row.Key)
		}
		body = rows.AppendBytes(append(body, id[:]...), canonicalOf(tb, row.Context))
	}
	return body
}

// SealedFor is a row of an import request: the destination's key and encryption context.
type SealedFor struct{ Key, Context string }

// Outcome is the result of one row.
type Outcome struct {
	Tag  string
	Blob string // the new ciphertext in Base64; only ImportDataKeys returns one
	Code string
}

// Outcomes parses the rows of a response. Pass true as the last argument for ImportDataKeys, whose successful rows also
// have a ciphertext.
func Outcomes(tb testing.TB, r *rows.Reader, blobs bool) (all []Outcome) {
	tb.Helper()
	for r.More() {
		tag, rowErr := r.Outcome()
		o := Outcome{Tag: string(tag)}
		switch {
		case rowErr != nil:
			o.Code = rowErr.Code
		case blobs:
			o.Blob = base64.StdEncoding.EncodeToString(r.Bytes())
		}
		all = append(all, o)
	}
	if r.Err() != nil {
		tb.Fatal(r.Err())
	}
	return all
}

// Export exports rows, and requires the call as a whole to succeed.
func (b *Batches) Export(tb testing.TB, body []byte, changes ...string) (message []byte, all []Outcome) {
	tb.Helper()
	response, err := b.Rows(tb, "ExportDataKeys", body, changes...)
	if err != nil {
		tb.Fatal(err)
	}
	r := rows.NewReader(response)
	message = r.Message()
	return message, Outcomes(tb, r, false)
}
