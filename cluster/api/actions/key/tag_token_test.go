package key

import (
	"encoding/binary"
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/crypto/fuzztest"
	"meridian/store"
)

// keyringBackend is a backend that implements only the methods of a keyring.
type keyringBackend struct {
	*crypto.Keyring
	nilBackend
}

// nilBackend supplies the remaining methods of Backend to keyringBackend. This extra level of embedding makes the
// keyring's methods take precedence over those of the same name in Backend.
type nilBackend struct{ actions.Backend }

// newTagCall returns the actions.Call of a ListTagResources request, with a backend that can encrypt and decrypt page
// tokens.
func newTagCall(tb testing.TB) *actions.Call {
	keyring, err := crypto.GenerateKeyring()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(keyring.Close)
	service := actions.NewService(actions.Config{Backend: keyringBackend{Keyring: keyring}, RegionID: "cn-test-1"}, actions.Peers{})
	// Stop the background generation of asymmetric keys, which these tests do not need.
	service.Drain()
	c := service.NewCall(new(wire.Response))
	c.Action = &listTagResourcesAction
	c.Identity = &access.Identity{Principal: access.Principal{Kind: access.KindUser, ARN: "root"}}
	return c
}

// A page token is encrypted, and its length must not reveal the length of the tag key in it.
func TestTagTokensHaveOneLength(t *testing.T) {
	c := newTagCall(t)
	lengths := map[int]bool{}
	for _, tagKey := range []string{"a", strings.Repeat("𠀀", maxTagKeyChars)} {
		token, err := newTagToken(c, store.TagPosition{TagKey: tagKey})
		lengths[len(token)] = true
		if err != nil || len(lengths) != 1 {
			t.Errorf("got the token lengths %v and the error %v; want one length", lengths, err)
		}
		if at, err := parseTagToken(c, token); err != nil || at.TagKey != tagKey {
			t.Errorf("the token parses as %v, %v; want the tag key %q", at, err, tagKey)
		}
	}
}

// A page token of ListTagResources has a fixed size, and contains the tag key at which to continue. If the tag key is
// one byte too long to fit, creating the token must fail.
func TestTagKeyThatDoesNotFitGetsNoToken(t *testing.T) {
	c := newTagCall(t)
	longest := strings.Repeat("a", tagPositionBytes-tagPositionHeaderBytes)
	if _, err := newTagToken(c, store.TagPosition{TagKey: longest}); err != nil {
		t.Errorf("for the longest tag key, got the error %v, want none", err)
	}
	const want = "does not fit in a page token"
	if _, err := newTagToken(c, store.TagPosition{TagKey: longest + "a"}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("for a longer tag key, got the error %v, want it to contain %q", err, want)
	}
}

// A build with another limit on tag keys would issue page tokens of another length. Such a token decrypts, but must be
// rejected as an invalid parameter, and not cause an internal error.
func TestTagTokenOfAnotherLengthIsRejected(t *testing.T) {
	c := newTagCall(t)
	encrypted, err := c.Config().Backend.Wrap(tagTokenBinding(c), make([]byte, tagPositionBytes+1))
	if err != nil {
		t.Fatal(err)
	}
	_, err = parseTagToken(c, tagTokenEncoding.EncodeToString(encrypted))
	want := wire.Invalid(paramNextToken, "it must come from an earlier response to the same caller and query")
	if err == nil || err.Error() != want.Error() {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

// A decrypted page token contains a tag key and its length. The parser must reject a length of 0, and one that extends
// past the token's end.
func TestTagPositionNeedsATagKeyThatFits(t *testing.T) {
	const longest = tagPositionBytes - tagPositionHeaderBytes
	for length, wantValid := range map[int]bool{0: false, 1: true, longest: true, longest + 1: false} {
		position := make([]byte, tagPositionBytes)
		binary.BigEndian.PutUint16(position[len(crypto.KeyID{}):], uint16(length))
		if _, err := parseTagPosition(position); (err == nil) != wantValid {
			t.Errorf("with a tag key of %d bytes, got the error %v; want valid = %t", length, err, wantValid)
		}
	}
}

// FuzzTagToken requires that ListTagResources accepts only the page token that it has issued. The test also passes each
// input to the parser of decrypted tokens. If the input parses, encoding it again must give the same bytes, apart from
// padding.
func FuzzTagToken(f *testing.F) {
	fuzztest.AddSeeds(f)
	c := newTagCall(f)
	issued := store.TagPosition{KeyID: crypto.KeyID{1}, TagKey: "team"}
	token, err := newTagToken(c, issued)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(token)
	f.Add(token + "\n")
	f.Add("AAAA")
	position, err := appendTagPosition(nil, issued)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(position))
	f.Fuzz(func(t *testing.T, text string) {
		at, err := parseTagToken(c, text)
		if err == nil && text != "" && (text != token || at != issued) {
			t.Errorf("the forged token %q is accepted as the position %v", text, at)
		}
		if at, err = parseTagPosition([]byte(text)); err != nil {
			return
		}
		again, err := appendTagPosition(nil, at)
		unpadded := tagPositionHeaderBytes + len(at.TagKey)
		if err != nil || len(again) != len(text) || string(again[:unpadded]) != text[:unpadded] {
			t.Errorf("%q is encoded again as %q, %v; want the same length, and the same first %d bytes", text, again, err, unpadded)
		}
	})
}
