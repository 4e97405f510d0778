package kms

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

// clientOf returns a client for a fake node. The callback returns the response body for a request, or "" to deny the
// request.
func clientOf(t *testing.T, respond func(*http.Request) string) *Client {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Meridian-Region", "east")
		body := respond(r)
		if body == "" {
			w.WriteHeader(http.StatusForbidden)
			body = `{"Code":"NoPermission","Message":"no"}`
		}
		fmt.Fprint(w, body)
	}))
	t.Cleanup(node.Close)
	conn, err := client.New(client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return &Client{Conn: conn}
}

func TestEncodeLeavesOutOnlyOptionalZeroValues(t *testing.T) {
	for _, test := range []struct {
		request any
		want    params
	}{
		{ReplicaChange{KeyID: "k"}, params{"KeyId": "k", "Region": "", "DryRun": "false"}},
		{EncryptRequest{Plaintext: client.Plaintext("AA==")}, params{"KeyId": "", "Plaintext": "AA=="}},
		{Restriction{WriteRate: new(0)}, params{"WriteRate": "0"}},
		{ExportRequest{DecryptRequest{DryRun: true}, WrappingKey{}}, params{"CiphertextBlob": "", "DryRun": "true"}},
		{CreateKeyRequest{Tags: Tags{{"a", "b"}}}, params{"Description": "", "Tags": `[{"TagKey":"a","TagValue":"b"}]`}},
	} {
		if got := encode(test.request); !maps.Equal(got, test.want) {
			t.Errorf("%+v: got %v, want %v", test.request, got, test.want)
		}
	}
}

func TestNumberedPagesEndAtTheTotal(t *testing.T) {
	for total, wantPages := range map[int][]string{0: {"1"}, MaxPageSize: {"1"}, MaxPageSize + 1: {"1", "2"}} {
		var pages []string
		c := clientOf(t, func(r *http.Request) string {
			count := min(total-len(pages)*MaxPageSize, MaxPageSize)
			pages = append(pages, r.FormValue("PageNumber"))
			items := strings.Join(slices.Repeat([]string{`{"KeyMetadata":{"KeyId":"k"}}`}, count), ",")
			return fmt.Sprintf(`{"Keys":{"Key":[%s]},"TotalCount":%d}`, items, total)
		})
		keys, err := Collect(numberedPages[DescribedKey](t.Context(), c, protocol.ActionDescribeKeys, params{}))
		if err != nil || len(keys) != total || !slices.Equal(pages, wantPages) {
			t.Errorf("got %d keys from the pages %v, %v; want %d from %v", len(keys), pages, err, total, wantPages)
		}
		if slices.ContainsFunc(keys, func(k DescribedKey) bool { return k.Region != "east" }) {
			t.Errorf("got %+v, want the region east in each key", keys)
		}
	}
}

// A list has three pages, of which the second is empty, and the request for a fourth is denied. Breaking out after the
// first item fetches no more pages. Reading to the end returns both items and the error.
func TestListWithMarkersStopsAtABreakOrAnError(t *testing.T) {
	requests := 0
	c := clientOf(t, func(r *http.Request) string {
		requests++
		return map[string]string{
			"":  `{"Keys":{"Key":[{"KeyId":"1"}]},"Marker":"a"}`,
			"a": `{"Keys":{"Key":[]},"Marker":"b"}`,
			"b": `{"Keys":{"Key":[{"KeyId":"2"}]},"Marker":"denied"}`,
		}[r.FormValue("Marker")]
	})
	list := c.ListRemainingCopies(t.Context(), "west")
	for range list {
		break
	}
	if requests != 1 {
		t.Errorf("the first item took %d requests, want 1", requests)
	}
	if copies, err := Collect(list); len(copies) != 2 || err == nil {
		t.Errorf("got %+v, %v; want two copies and the last page's error", copies, err)
	}
}

// A response header says if a write has not yet reached the partner region, and whether that write is a revocation.
func TestResponseInfoReportsAPendingWrite(t *testing.T) {
	for header, want := range map[string]client.Pending{
		"":                 {},
		"west":             {Region: "west"},
		"west; revocation": {Region: "west", Revocation: true},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(protocol.HeaderPending, header)
			fmt.Fprint(w, "{}")
		}))
		defer node.Close()
		conn, err := client.New(client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")})
		if err != nil {
			t.Fatal(err)
		}
		info, err := (&Client{Conn: conn}).DeleteUser(t.Context(), "app")
		if err != nil || info.Pending != want {
			t.Errorf("header %q: got %+v, %v; want %+v", header, info.Pending, err, want)
		}
	}
}
