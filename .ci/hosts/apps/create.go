//go:build ignore

// This file completes the recipe go-alibaba of docs/guides/clients.md. The program creates and changes keys in a loop.
// Its output is that of ../busy.
package main

import (
	"fmt"
	"log"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
)

func create(client *kms.Client) (string, error) {
	key, err := retry(client.CreateKey, &kms.CreateKeyRequest{})
	if err != nil {
		return "", err
	}
	id := key.Body.KeyMetadata.KeyId
	_, err = retry(client.UpdateKeyDescription, &kms.UpdateKeyDescriptionRequest{KeyId: id, Description: id})
	return *id, err
}

func main() {
	client, err := newChangeClient()
	if err != nil {
		log.Fatal(err)
	}
	for range time.Tick(200 * time.Millisecond) {
		started := time.Now()
		if key, err := create(client); err != nil {
			fmt.Printf("failed %d %q\n", time.Since(started).Milliseconds(), err)
		} else {
			fmt.Println("ok", time.Since(started).Milliseconds(), key)
		}
	}
}
