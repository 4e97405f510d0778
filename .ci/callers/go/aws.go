//go:build ignore

package main

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
)

// caller makes its calls with the recipe for AWS's SDK.
type caller struct {
	client  *kms.Client
	retries bool
}

func newCaller(retries bool) (caller, error) {
	client, err := newClient(context.Background())
	return caller{client: client, retries: retries}, err
}

func (c caller) setRetries(o *kms.Options) {
	if !c.retries {
		o.Retryer = aws.NopRetryer{}
	}
}

func (c caller) encrypt(key, plaintext string) ([]byte, error) {
	request := &kms.EncryptInput{KeyId: &key, Plaintext: []byte(plaintext)}
	response, err := c.client.Encrypt(context.Background(), request, c.setRetries)
	if err != nil {
		return nil, err
	}
	return response.CiphertextBlob, nil
}

func (c caller) decrypt(ciphertext []byte) (string, error) {
	response, err := c.client.Decrypt(context.Background(), &kms.DecryptInput{CiphertextBlob: ciphertext}, c.setRetries)
	if err != nil {
		return "", err
	}
	return string(response.Plaintext), nil
}
