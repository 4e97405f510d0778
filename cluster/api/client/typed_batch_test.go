package client_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// A batch with the maximum number of items is encrypted and decrypted under both signature versions. It is too large for
// a URL, so the client must send it in the body. One more item is rejected.
func TestFullBatchUnderEachSignature(t *testing.T) {
	keyID := createKey(connectTest(t))
	for _, signature := range []client.Signature{client.V3, client.V1} {
		c := must.Get(client.New(client.Config{Endpoints: []string{endpoint()}, Signature: signature,
			AccessKeyID: accessKeyID, Secret: []byte(accessKeySecret)}))
		t.Cleanup(c.Close)
		request := client.BatchEncryptRequest{KeyID: keyID}
		for i := range protocol.MaxBatchItems {
			request.Items = append(request.Items, client.EncryptRequest{Plaintext: fmt.Appendf(nil, "\xff%100d", i)})
		}
		encrypted := must.Get(c.BatchEncrypt(t.Context(), request))
		wantMetadata(t, encrypted.ResponseMetadata)
		var back client.BatchDecryptRequest
		for _, item := range encrypted.Items {
			back.Items = append(back.Items, client.DecryptRequest{CiphertextBlob: item.Response.CiphertextBlob})
		}
		for i, item := range must.Get(c.BatchDecrypt(t.Context(), back)).Items {
			if item.Err != nil || !bytes.Equal(item.Response.Plaintext, request.Items[i].Plaintext) {
				t.Fatalf("signature %d, item %d: got %+v, %v; want the plaintext %x",
					signature, i, item.Response, item.Err, request.Items[i].Plaintext)
			}
		}

		request.Items = append(request.Items, request.Items[0])
		_, err := c.BatchEncrypt(t.Context(), request)
		wantCode(t, err, protocol.CodeInvalidParameter)
	}
}

func TestBatchItemsOverrideDefaults(t *testing.T) {
	c := connectTest(t)
	first := createKey(c)
	second := createKey(c)
	shared := map[string]string{"table": "orders"}
	own := map[string]string{"a&b": `<"ü">\`}
	generated := must.Get(c.BatchGenerateDataKey(t.Context(), client.BatchGenerateDataKeyRequest{
		KeyID:             first,
		NumberOfBytes:     20,
		EncryptionContext: shared,
		Items: []client.GenerateDataKeyRequest{
			{},
			{KeyID: second, KeySpec: "AES_128", EncryptionContext: own},
			{NumberOfBytes: 7, EncryptionContext: map[string]string{}},
			{KeyID: "alias/\"\\\n"},
		},
	})).Items
	failed := generated[3]
	if failed.Response != nil || failed.Err == nil || failed.Err.RequestID == "" || failed.Err.Message == "" {
		t.Errorf("the item with an invalid key is %+v; want only an error, with a request id and a message", failed)
	}

	moved := client.BatchReEncryptRequest{DestinationKeyID: second, DestinationEncryptionContext: own}
	for i, want := range []struct {
		keyID   string
		length  int
		context map[string]string
	}{{first, 20, shared}, {second, 16, own}, {first, 7, nil}} {
		got := generated[i].Response
		if got == nil || got.KeyID != want.keyID || len(got.Plaintext) != want.length {
			t.Fatalf("item %d: got %+v, %v, want %+v", i, got, generated[i].Err, want)
		}
		moved.Items = append(moved.Items,
			client.ReEncryptRequest{CiphertextBlob: got.CiphertextBlob, SourceEncryptionContext: want.context})
	}
	for i, item := range must.Get(c.BatchReEncrypt(t.Context(), moved)).Items {
		if item.Err != nil {
			t.Fatalf("item %d: the error is %v; want no error", i, item.Err)
		}
		decrypted := must.Get(c.Decrypt(t.Context(),
			client.DecryptRequest{CiphertextBlob: item.Response.CiphertextBlob, EncryptionContext: own}))
		if decrypted.KeyID != second || !bytes.Equal(decrypted.Plaintext, generated[i].Response.Plaintext) {
			t.Errorf("item %d decrypts to %+v after BatchReEncrypt; want key %s and the plaintext %x",
				i, decrypted, second, generated[i].Response.Plaintext)
		}
	}
}

func TestBatchRejectsAContextThatIsNotUTF8(t *testing.T) {
	_, err := connectTest(t).BatchDecrypt(t.Context(), client.BatchDecryptRequest{
		Items: []client.DecryptRequest{{}, {EncryptionContext: map[string]string{"a": "\xff"}}},
	})
	if err == nil || !strings.Contains(err.Error(), "not valid UTF-8 (item 1)") {
		t.Errorf("got %v, want an error that names item 1", err)
	}
}

func TestBatchRejectsAnIncompleteResponse(t *testing.T) {
	const item = `{"CiphertextBlob":"AAAA"}`
	for items, want := range map[string]string{
		item:                           "it has 1 items, but the request had 2",
		item + "," + item + "," + item: "it has 3 items, but the request had 2",
		item + ",{}":                   "an item has no ciphertext",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"Items":{"Item":[%s]}}`, items)
		}))
		t.Cleanup(server.Close)
		c := must.Get(client.New(client.Config{Endpoints: []string{server.URL}, AccessKeyID: "id", Secret: []byte("s")}))
		t.Cleanup(c.Close)
		_, err := c.BatchEncrypt(t.Context(), client.BatchEncryptRequest{Items: make([]client.EncryptRequest, 2)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("items %s: got %v, want %q", items, err, want)
		}
	}
}
