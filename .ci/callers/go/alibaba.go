//go:build ignore

package main

import (
	"encoding/base64"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
)

// caller makes its calls with the recipe for Alibaba Cloud's SDK.
type caller struct {
	client  *kms.Client
	retries bool
}

func newCaller(retries bool) (caller, error) {
	client, err := newClient()
	return caller{client: client, retries: retries}, err
}

func send[Request, Response any](c caller, call func(Request) (Response, error), request Request) (Response, error) {
	if c.retries {
		return retry(call, request)
	}
	return call(request)
}

func (c caller) encrypt(key, plaintext string) (string, error) {
	encoded := base64.StdEncoding.EncodeToString([]byte(plaintext))
	response, err := send(c, c.client.Encrypt, &kms.EncryptRequest{KeyId: &key, Plaintext: &encoded})
	if err != nil {
		return "", err
	}
	return *response.Body.CiphertextBlob, nil
}

func (c caller) decrypt(ciphertext string) (string, error) {
	response, err := send(c, c.client.Decrypt, &kms.DecryptRequest{CiphertextBlob: &ciphertext})
	if err != nil {
		return "", err
	}
	plaintext, err := base64.StdEncoding.DecodeString(*response.Body.Plaintext)
	return string(plaintext), err
}
