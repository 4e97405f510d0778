package actions_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// A page of ListTagResources may end at a key that the caller may not see, so its NextToken must not contain a key id.
// Two tokens for the same position must also differ, so that they cannot be compared.
func TestTagTokenRevealsNoKey(t *testing.T) {
	h, all, token := apitest.Tagged(t)
	plain, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		t.Fatal(err)
	}
	r := h.OK(t, "ListTagResources", all)
	for _, key := range r.List("TagResources", "TagResource", "ResourceId") {
		id, _ := crypto.ParseKeyID(key)
		if strings.Contains(string(plain), string(id[:])) || strings.Contains(token, key) {
			t.Fatalf("the token names key %s", key)
		}
	}
	if again := r.Text("NextToken"); again == token || len(again) != len(token) {
		t.Errorf("the tokens for one position are %q and %q, want different ones of equal length", token, again)
	}
}

// The NextToken of ListTagResources works on another node, and after a rotation of the region's keyring. It is rejected
// if it is altered, is sent with other filters, or comes from another keyring.
func TestTagTokenIsValidOnlyForItsQuery(t *testing.T) {
	h, all, token := apitest.Tagged(t)
	rows := func() int {
		t.Helper()
		r := h.OK(t, "ListTagResources", apitest.With(all, "NextToken", token))
		return len(r.List("TagResources", "TagResource", "TagKey"))
	}
	h.Server, _ = h.NewServer(t, api.Limits{})
	if got := rows(); got != apitest.MaxTags {
		t.Errorf("%d rows on another node, want %d", got, apitest.MaxTags)
	}
	old := h.Keyring
	rotated, err := old.Rotate()
	if err != nil {
		t.Fatal(err)
	}
	defer rotated.Close()
	h.Keyring = rotated
	if got := rows(); got != apitest.MaxTags {
		t.Errorf("%d rows after a rotation, want %d", got, apitest.MaxTags)
	}

	wantRejected := func(situation string, changes ...string) {
		t.Helper()
		r := h.Call(t, "ListTagResources", apitest.With(apitest.With(all, "NextToken", token), changes...))
		if r.Code != protocol.CodeInvalidParameter || !strings.Contains(r.Message(), "NextToken") {
			t.Errorf("%s: got %s, want InvalidParameter for NextToken", situation, r.Raw)
		}
	}
	key := h.NewKey(t)
	wantRejected("a query for a tag", "Tag.1.Key", "k1")
	wantRejected("a query for a key", "ResourceId.1", key)
	other := h.OK(t, "ListTagResources", apitest.With(all, "Tag.1.Key", "k0")).Text("NextToken")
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
	h.Keyring = foreign
	wantRejected("a token from another keyring")
}

func TestTagTokenIsValidOnlyForItsCaller(t *testing.T) {
	h, all, token := apitest.Tagged(t)
	h.OK(t, "ListTagResources", apitest.With(all, "NextToken", token))
	other := h.NewUser(t, apitest.Allow("kms:*", "*"))
	other.Fails(t, protocol.CodeInvalidParameter, "ListTagResources", apitest.With(all, "NextToken", token))
}
