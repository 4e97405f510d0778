package api

import (
	"encoding/base64"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// tagged returns a region with more tags than fit on one page of ListTagResources. It also returns the parameters that
// list all tags, and the NextToken of their first page.
func tagged(t *testing.T) (h *harness, all params, token string) {
	t.Helper()
	h = newHarness(t, Limits{})
	for range tagRows/maxTags + 1 {
		tags := params{"ResourceType": "key", "ResourceId.1": h.newKey(t)}
		for n := range int64(maxTags) {
			tags["Tag."+decimal(n+1)+".Key"] = "k" + decimal(n)
		}
		h.ok(t, "TagResources", tags)
	}
	all = params{"ResourceType": "key"}
	r := h.ok(t, "ListTagResources", all)
	token = r.text("NextToken")
	if token == "" {
		t.Fatalf("ListTagResources returned %s, want a NextToken", r.raw)
	}
	return h, all, token
}

// A page of ListTagResources may end at a key that the caller may not see, so its NextToken must not contain a key id.
// Two tokens for the same position must also differ, so that they cannot be compared.
func TestTagTokenRevealsNoKey(t *testing.T) {
	h, all, token := tagged(t)
	plain, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		t.Fatal(err)
	}
	r := h.ok(t, "ListTagResources", all)
	for _, key := range r.list("TagResources", "TagResource", "ResourceId") {
		id, _ := crypto.ParseKeyID(key)
		if strings.Contains(string(plain), string(id[:])) || strings.Contains(token, key) {
			t.Fatalf("the token names key %s", key)
		}
	}
	if again := r.text("NextToken"); again == token || len(again) != len(token) {
		t.Errorf("the tokens for one position are %q and %q, want different ones of equal length", token, again)
	}
}

// The NextToken of ListTagResources works on another node, and after a rotation of the region's keyring. It is rejected
// if it is altered, is sent with other filters, or comes from another keyring.
func TestTagTokenIsValidOnlyForItsQuery(t *testing.T) {
	h, all, token := tagged(t)
	rows := func() int {
		t.Helper()
		r := h.ok(t, "ListTagResources", with(all, "NextToken", token))
		return len(r.list("TagResources", "TagResource", "TagKey"))
	}
	h.server, _ = h.newServer(t, Limits{})
	if got := rows(); got != maxTags {
		t.Errorf("%d rows on another node, want %d", got, maxTags)
	}
	old := h.keyring
	rotated, err := old.Rotate()
	if err != nil {
		t.Fatal(err)
	}
	defer rotated.Close()
	h.keyring = rotated
	if got := rows(); got != maxTags {
		t.Errorf("%d rows after a rotation, want %d", got, maxTags)
	}

	wantRejected := func(situation string, changes ...string) {
		t.Helper()
		r := h.call(t, "ListTagResources", with(with(all, "NextToken", token), changes...))
		if r.code != protocol.CodeInvalidParameter || !strings.Contains(r.message(), "NextToken") {
			t.Errorf("%s: got %s, want InvalidParameter for NextToken", situation, r.raw)
		}
	}
	key := h.newKey(t)
	wantRejected("a query for a tag", "Tag.1.Key", "k1")
	wantRejected("a query for a key", "ResourceId.1", key)
	other := h.ok(t, "ListTagResources", with(all, "Tag.1.Key", "k0")).text("NextToken")
	wantRejected("the token of another query", "NextToken", other)
	flipped := []byte(token)
	flipped[len(flipped)/2] ^= 1
	wantRejected("a changed token", "NextToken", string(flipped))
	wantRejected("a token cut short", "NextToken", token[:len(token)-1])
	wantRejected("a longer token", "NextToken", token+"A")
	wantRejected("a token with a line break", "NextToken", token[:len(token)-1]+"\n")
	foreign, err := crypto.GenerateKeyring()
	if err != nil {
		t.Fatal(err)
	}
	defer foreign.Close()
	h.keyring = foreign
	wantRejected("a token from another keyring")
}

func TestTagTokenIsValidOnlyForItsCaller(t *testing.T) {
	h, all, token := tagged(t)
	h.ok(t, "ListTagResources", with(all, "NextToken", token))
	other := h.newUser(t, allow("kms:*", "*"))
	other.fails(t, protocol.CodeInvalidParameter, "ListTagResources", with(all, "NextToken", token))
}
