package v3

import (
	"bytes"
	"net/http"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// testEncryption encrypts, re-encrypts and generates data keys on each node, and decrypts the results on other nodes.
func testEncryption(c, _ *caller) {
	key, other := c.newKey(), c.newKey()
	text := []byte("what the application stores")
	for range c.clients {
		encrypted := c.encrypt(key, text, payments)
		for range c.clients {
			if got := c.decrypt(encrypted.CiphertextBlob, payments); !bytes.Equal(got, text) {
				c.Errorf("decrypted %q, want %q", got, text)
			}
		}
		moved := must(c, (*kms.Client).ReEncrypt, &kms.ReEncryptRequest{
			CiphertextBlob: encrypted.CiphertextBlob, SourceEncryptionContext: payments, DestinationKeyId: &other}).Body
		wantField(c, "KeyId after ReEncrypt", moved.KeyId, other)
		if got := c.decrypt(moved.CiphertextBlob, nil); !bytes.Equal(got, text) {
			c.Errorf("decrypted %q after ReEncrypt, want %q", got, text)
		}
		for _, size := range []int32{1, 32, 1024} {
			created := must(c, (*kms.Client).GenerateDataKey,
				&kms.GenerateDataKeyRequest{KeyId: &key, NumberOfBytes: &size, EncryptionContext: reports}).Body
			plaintext := c.decode(created.Plaintext)
			if got := c.decrypt(created.CiphertextBlob, reports); len(plaintext) != int(size) || !bytes.Equal(got, plaintext) {
				c.Errorf("the data key %x decrypts to %x, want the same %d bytes", plaintext, got, size)
			}
			withoutPlaintext := must(c, (*kms.Client).GenerateDataKeyWithoutPlaintext,
				&kms.GenerateDataKeyWithoutPlaintextRequest{KeyId: &key, NumberOfBytes: &size}).Body
			if got := c.decrypt(withoutPlaintext.CiphertextBlob, nil); len(got) != int(size) {
				c.Errorf("a data key of %d bytes, want %d", len(got), size)
			}
		}
		short := must(c, (*kms.Client).GenerateDataKey,
			&kms.GenerateDataKeyRequest{KeyId: &key, KeySpec: tea.String("AES_128")}).Body
		if got := c.decode(short.Plaintext); len(got) != 16 {
			c.Errorf("AES_128 is %d bytes; want 16", len(got))
		}
		wantError(c, (*kms.Client).GenerateDataKey,
			&kms.GenerateDataKeyRequest{KeyId: &key, NumberOfBytes: tea.Int32(1025)},
			http.StatusBadRequest, "InvalidParameter")
	}
}
