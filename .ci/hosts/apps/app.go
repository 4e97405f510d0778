//go:build ignore

// This file completes the recipe go-alibaba of docs/guides/clients.md. The program encrypts and decrypts in a loop,
// and prints one line for each round trip: "ok MILLISECONDS" or "failed MILLISECONDS ERROR".
package main

import (
	"flag"
	"fmt"
	"log"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

const plaintext = "aGVsbG8="

var (
	shouldRetry = flag.Bool("retry", true, "use the example's retry loop; the SDK's own retries are always off")
	pause       = flag.Duration("pause", 500*time.Millisecond, "the time between the starts of two round trips")
)

func call[Request, Response any](action func(Request) (Response, error), request Request) (Response, error) {
	if *shouldRetry {
		return retry(action, request)
	}
	return action(request)
}

// application keeps the ciphertext and the key ARN that it got first, as a real one stores them.
type application struct {
	client    *kms.Client
	keyARN    *string
	firstBlob *string
}

func (a *application) roundTrip() error {
	for _, key := range []*string{tea.String("alias/payments"), a.keyARN} {
		encrypted, err := call(a.client.Encrypt, &kms.EncryptRequest{KeyId: key, Plaintext: tea.String(plaintext)})
		if err != nil {
			return err
		}
		if a.firstBlob == nil {
			a.firstBlob = encrypted.Body.CiphertextBlob
		}
	}
	decrypted, err := call(a.client.Decrypt, &kms.DecryptRequest{CiphertextBlob: a.firstBlob})
	if err != nil {
		return err
	}
	if got := tea.StringValue(decrypted.Body.Plaintext); got != plaintext {
		return fmt.Errorf("decrypted %q, want %q", got, plaintext)
	}
	return nil
}

func main() {
	flag.Parse()
	client, err := newClient()
	if err != nil {
		log.Fatal(err)
	}
	key, err := call(client.DescribeKey, &kms.DescribeKeyRequest{KeyId: tea.String("alias/payments")})
	if err != nil {
		log.Fatal(err)
	}
	app := application{client: client, keyARN: key.Body.KeyMetadata.Arn}
	for range time.Tick(*pause) {
		started := time.Now()
		if err := app.roundTrip(); err != nil {
			fmt.Printf("failed %d %q\n", time.Since(started).Milliseconds(), err)
		} else {
			fmt.Println("ok", time.Since(started).Milliseconds())
		}
	}
}
