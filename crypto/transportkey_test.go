package crypto

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"meridian/cluster/node/clustertest/leftover"
	"meridian/crypto/fuzztest"
	"meridian/store/storetest/tier"
)

// A transport key is the key pair with which a region receives secrets from another region.
func TestTransportKeyDecryptsOnlyUnchangedMessagesWithTheirContext(t *testing.T) {
	// Both halves of the key survive encoding and parsing.
	k, err := GenerateTransportKey()
	if err != nil {
		t.Fatal(err)
	}
	material, err := k.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	again, err := ParseTransportKey(material)
	if err != nil {
		t.Fatal(err)
	}
	material.Wipe()
	material, err = k.Marshal()
	if err != nil || bytes.Count(material, []byte{0}) == len(material) {
		t.Errorf("wiping the result of Marshal wiped the key itself: %v", err)
	}
	public, err := ParseTransportPublic(k.Public().Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if public.Fingerprint() != again.Public().Fingerprint() || len(public.Bytes()) != TransportPublicBytes {
		t.Error("the parsed public key differs from that of the parsed private key")
	}

	// A message decrypts with the context that it was encrypted with.
	transfer := TransferContext{From: "cn-a", To: "cn-b", Version: 3, Purpose: CarriesDataKeys}
	message, err := public.Seal(transfer, []byte("data keys"))
	if err != nil {
		t.Fatal(err)
	}
	if want := len("data keys") + TransportOverhead; len(message) != want {
		t.Errorf("a message of %d bytes; want %d", len(message), want)
	}
	if plaintext, err := again.Open(transfer, message); err != nil || string(plaintext) != "data keys" {
		t.Errorf(`decrypts to %q, %v; want "data keys"`, []byte(plaintext), err)
	}

	// The message must not decrypt with any other context, or after it was changed or truncated.
	for name, other := range map[string]TransferContext{
		"from":                      {From: "cn-c", To: "cn-b", Version: 3, Purpose: CarriesDataKeys},
		"to":                        {From: "cn-a", To: "cn-c", Version: 3, Purpose: CarriesDataKeys},
		"split between the regions": {From: "cn-ac", To: "n-b", Version: 3, Purpose: CarriesDataKeys},
		"version":                   {From: "cn-a", To: "cn-b", Version: 4, Purpose: CarriesDataKeys},
		"purpose":                   {From: "cn-a", To: "cn-b", Version: 3, Purpose: CarriesTagKey},
	} {
		if _, err := again.Open(other, message); !errors.Is(err, ErrTransport) {
			t.Errorf("another %s: %v; want ErrTransport", name, err)
		}
	}
	for _, at := range []int{0, encapsulatedKeyBytes, len(message) - 1} {
		changed := bytes.Clone(message)
		changed[at] ^= 1
		if _, err := again.Open(transfer, changed); !errors.Is(err, ErrTransport) {
			t.Errorf("byte %d changed: %v; want ErrTransport", at, err)
		}
	}
	if _, err := again.Open(transfer, message[:encapsulatedKeyBytes]); !errors.Is(err, ErrTransport) {
		t.Errorf("cut short: %v; want ErrTransport", err)
	}

	// Formatting the key does not reveal it.
	if text := fmt.Sprintf("%v %+v", k, *k); bytes.Contains([]byte(text), material[:4]) || text[:len(redacted)] != redacted {
		t.Errorf("a transport key is formatted as %s, want %s", text, redacted)
	}
}

func TestParseTransportKeyRejectsMalformedKeys(t *testing.T) {
	k, err := GenerateTransportKey()
	if err != nil {
		t.Fatal(err)
	}
	bytesOf := k.Public().Bytes()
	for name, b := range map[string][]byte{
		"nothing": nil, "short": bytesOf[1:], "long": append(bytes.Clone(bytesOf), 0), "zeros": make([]byte, TransportPublicBytes),
	} {
		if _, err := ParseTransportPublic(b); !errors.Is(err, ErrTransportKey) {
			t.Errorf("public key, %s: %v; want ErrTransportKey", name, err)
		}
	}
	if _, err := ParseTransportKey([]byte("short")); !errors.Is(err, ErrTransportKey) {
		t.Errorf("a short private key: %v; want ErrTransportKey", err)
	}
}

func TestParseTransportPublicReportsAWrongLength(t *testing.T) {
	for _, size := range []int{TransportPublicBytes - 1, TransportPublicBytes + 1} {
		_, err := ParseTransportPublic(make([]byte, size))
		want := fmt.Sprintf("%v: the public key has %d bytes, not %d", ErrTransportKey, size, TransportPublicBytes)
		wantEqual(t, "error", fmt.Sprint(err), want)
	}
}

func FuzzParseTransportPublic(f *testing.F) {
	fuzztest.AddSeeds(f)
	k, err := GenerateTransportKey()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(k.Public().Bytes())
	f.Add(make([]byte, TransportPublicBytes))
	f.Fuzz(func(t *testing.T, b []byte) {
		public, err := ParseTransportPublic(b)
		if err != nil {
			return
		}
		if !bytes.Equal(public.Bytes(), b) {
			t.Errorf("%x is encoded again as %x", b, public.Bytes())
		}
		if _, err := public.Seal(TransferContext{From: "a", To: "b"}, []byte("x")); err != nil {
			t.Errorf("an accepted public key cannot encrypt: %v", err)
		}
	})
}

// Two regions compare data keys without revealing them by exchanging an HMAC of each, called its tag. A tag must depend
// on the HMAC key, on the data key, and on that data key's position in the batch. It must not depend on earlier calls.
func TestDataKeyTags(t *testing.T) {
	key := NewTagKey()
	tag := func(key Secret, position int, dataKey string) string {
		return string(NewDataKeyTags(key).Append(nil, position, []byte(dataKey)))
	}
	reused := NewDataKeyTags(key)
	reused.Append(nil, 9, []byte("another"))
	same := string(reused.Append(nil, 7, []byte("data key")))
	if same != tag(key, 7, "data key") || len(same) != DataKeyTagBytes {
		t.Error("the same data key has two tags")
	}
	for name, other := range map[string]string{
		"data key": tag(key, 7, "data kez"), "place": tag(key, 8, "data key"), "tag key": tag(NewTagKey(), 7, "data key"),
	} {
		if other == same {
			t.Errorf("another %s has the same tag", name)
		}
	}
}

// The HMAC buffers the last data key, and the tags have a buffer of their own. Wipe must clear both.
func TestDataKeyTagsWipeTheLastDataKey(t *testing.T) {
	tier.Slow(t)
	secret := leftover.New(KeyBytes)
	tags := NewDataKeyTags(NewTagKey())
	heap := leftover.HeapAfter(t, func() {
		dataKey := secret.AppendTo(make([]byte, 0, KeyBytes))
		tags.Append(nil, 0, dataKey)
		clear(dataKey)
		tags.Wipe()
	})
	if secret.In(heap) {
		t.Error("the data key is left in memory")
	}
	if tags.buf != [len(tags.buf)]byte{} {
		t.Error("the last MAC is left in memory")
	}
}
