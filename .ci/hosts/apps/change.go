//go:build ignore

// This file completes the recipe go-alibaba of docs/guides/clients.md. The program changes a key's description with the
// SDK's own retries, and prints the status of each attempt: change KEY DESCRIPTION GATE
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/dara"
)

// gate is a backoff policy that waits until the file of this name exists.
type gate string

func (g gate) GetDelayTime(attempt *dara.RetryPolicyContext) (milliseconds int) {
	fmt.Println(*attempt.HttpResponse.StatusCode)
	for {
		_, err := os.Stat(string(g))
		if err == nil {
			return 0
		}
		if !errors.Is(err, fs.ErrNotExist) {
			log.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func main() {
	client, err := newChangeClient()
	if err != nil {
		log.Fatal(err)
	}
	client.RetryOptions = &dara.RetryOptions{
		Retryable: true,
		RetryCondition: []*dara.RetryCondition{
			{MaxAttempts: 3, ErrorCode: []string{"ServiceUnavailableTemporary"}, Backoff: gate(os.Args[3])},
		},
	}
	request := &kms.UpdateKeyDescriptionRequest{KeyId: &os.Args[1], Description: &os.Args[2]}
	response, err := client.UpdateKeyDescription(request)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(*response.StatusCode)
}
