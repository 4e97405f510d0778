package client_test

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"log"

	"meridian/cluster/api/client"
)

// This example connects to a region, creates a key, and encrypts and decrypts a secret.
func Example() {
	c, err := client.New(client.Config{
		Endpoints:   []string{endpoint()}, // such as https://kms1.example.com:9410; list every node for failover
		AccessKeyID: accessKeyID,
		Secret:      []byte(accessKeySecret),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	created, err := c.CreateKey(ctx, client.CreateKeyRequest{Description: "database passwords"})
	if err != nil {
		log.Fatal(err)
	}

	encryptionContext := map[string]string{"database": "orders"}
	encrypted, err := c.Encrypt(ctx, client.EncryptRequest{
		KeyID:             created.KeyMetadata.KeyID,
		Plaintext:         []byte("correct horse"),
		EncryptionContext: encryptionContext,
	})
	if err != nil {
		log.Fatal(err)
	}
	decrypted, err := c.Decrypt(ctx, client.DecryptRequest{
		CiphertextBlob:    encrypted.CiphertextBlob,
		EncryptionContext: encryptionContext,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer clear(decrypted.Plaintext)
	fmt.Printf("%s\n", decrypted.Plaintext)
	// Output: correct horse
}

// Envelope encryption protects data of any size: encrypt it locally with a data key, and store the encrypted data key
// next to it.
func ExampleClient_GenerateDataKey() {
	c := connect()
	defer c.Close()
	ctx := context.Background()
	keyID := createKey(c)

	// newAEAD returns an AES-GCM cipher and wipes the data key.
	newAEAD := func(dataKey []byte) cipher.AEAD {
		defer clear(dataKey)
		block, err := aes.NewCipher(dataKey)
		if err != nil {
			log.Fatal(err)
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			log.Fatal(err)
		}
		return aead
	}

	generated, err := c.GenerateDataKey(ctx, client.GenerateDataKeyRequest{KeyID: keyID})
	if err != nil {
		log.Fatal(err)
	}
	storedData := newAEAD(generated.Plaintext).Seal(nil, nil, []byte("a large document"), nil)
	storedKey := generated.CiphertextBlob

	decrypted, err := c.Decrypt(ctx, client.DecryptRequest{CiphertextBlob: storedKey})
	if err != nil {
		log.Fatal(err)
	}
	document, err := newAEAD(decrypted.Plaintext).Open(nil, nil, storedData, nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", document)
	// Output: a large document
}

func ExampleClient_ReEncrypt() {
	c := connect()
	defer c.Close()
	ctx := context.Background()
	oldKeyID := createKey(c)
	newKeyID := createKey(c)

	encrypted, err := c.Encrypt(ctx, client.EncryptRequest{KeyID: oldKeyID, Plaintext: []byte("secret")})
	if err != nil {
		log.Fatal(err)
	}
	moved, err := c.ReEncrypt(ctx, client.ReEncryptRequest{
		CiphertextBlob:   encrypted.CiphertextBlob,
		DestinationKeyID: newKeyID,
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(moved.KeyID == newKeyID)
	// Output: true
}

func ExampleClient_DescribeCluster() {
	c := connect()
	defer c.Close()

	cluster, err := c.DescribeCluster(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	for _, node := range cluster.Nodes {
		fmt.Println(node.ID, node.Role, node.Reachable)
	}
	// Output: n1 leader true
}

// Call reaches the actions that have no typed method.
func ExampleClient_Call() {
	c := connect()
	defer c.Close()
	params := map[string]string{"KeyId": createKey(c)}

	var versions struct{ TotalCount int }
	if _, err := c.Call(context.Background(), "ListKeyVersions", params, &versions); err != nil {
		log.Fatal(err)
	}
	fmt.Println(versions.TotalCount)
	// Output: 1
}

// Programs branch on an error's code and details, never on its message.
func ExampleError() {
	c := connect()
	defer c.Close()
	ctx := context.Background()
	keyID := createKey(c)
	if _, err := c.DisableKey(ctx, client.DisableKeyRequest{KeyID: keyID}); err != nil {
		log.Fatal(err)
	}

	_, err := c.Encrypt(ctx, client.EncryptRequest{KeyID: keyID, Plaintext: []byte("secret")})
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == client.CodeRejectedDisabled {
		fmt.Println(apiErr.Status, apiErr.Code, apiErr.Details.KeyID == keyID)
	}
	// Output: 409 Rejected.Disabled true
}

// A batch encrypts or decrypts many items in one request. Each item succeeds or fails on its own.
func ExampleClient_BatchEncrypt() {
	c := connect()
	defer c.Close()
	ctx := context.Background()

	encrypted, err := c.BatchEncrypt(ctx, client.BatchEncryptRequest{
		KeyID: createKey(c),
		Items: []client.EncryptRequest{
			{Plaintext: []byte("alice@example.com"), EncryptionContext: map[string]string{"row": "1"}},
			{Plaintext: []byte("bob@example.com"), EncryptionContext: map[string]string{"row": "2"}},
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	var request client.BatchDecryptRequest
	for _, item := range encrypted.Items {
		if item.Err != nil {
			log.Fatal(item.Err)
		}
		request.Items = append(request.Items, client.DecryptRequest{
			CiphertextBlob:    item.Response.CiphertextBlob,
			EncryptionContext: map[string]string{"row": "1"}, // wrong for the second item
		})
	}

	decrypted, err := c.BatchDecrypt(ctx, request)
	if err != nil {
		log.Fatal(err)
	}
	for _, item := range decrypted.Items {
		if item.Err != nil {
			fmt.Println(item.Err.Code)
			continue
		}
		fmt.Printf("%s\n", item.Response.Plaintext)
		clear(item.Response.Plaintext)
	}
	// Output:
	// alice@example.com
	// InvalidParameter
}
