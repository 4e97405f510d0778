// Command busy keeps its connections busy, with the retry settings of the manual: busy aws|meridian encrypt|create
//
// It prints one line for each round trip: "ok MILLISECONDS [KEY]" or "failed MILLISECONDS ERROR". A round trip encrypts
// and decrypts, in four goroutines at once, or it creates a key and changes that key.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"meridian/cluster/api/client"
)

const (
	host  = "kms.example.internal:9410"
	alias = "alias/payments"
)

type roundTrip func(context.Context) (createdKey string, err error)

func main() {
	switch os.Args[1] + " " + os.Args[2] {
	case "aws encrypt":
		repeat(4, awsEncrypt())
	case "aws create":
		repeat(1, awsCreate())
	case "meridian encrypt":
		repeat(4, meridianEncrypt())
	case "meridian create":
		repeat(1, meridianCreate())
	}
	log.Fatal("unknown arguments")
}

func repeat(goroutines int, try roundTrip) {
	for range goroutines {
		go func() {
			for range time.Tick(200 * time.Millisecond) {
				started := time.Now()
				if key, err := try(context.Background()); err != nil {
					fmt.Printf("failed %d %q\n", time.Since(started).Milliseconds(), err)
				} else {
					fmt.Println("ok", time.Since(started).Milliseconds(), key)
				}
			}
		}()
	}
	select {}
}

func newAWS(options ...func(*config.LoadOptions) error) *kms.Client {
	cfg, err := config.LoadDefaultConfig(context.Background(), options...)
	if err != nil {
		log.Fatal(err)
	}
	return kms.NewFromConfig(cfg, func(o *kms.Options) { o.BaseEndpoint = aws.String("https://" + host) })
}

func awsEncrypt() roundTrip {
	retryer := retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = 8
		o.RateLimiter = ratelimit.None
	})
	c := newAWS(config.WithRetryer(func() aws.Retryer { return retryer }),
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(2*time.Second)))
	return func(ctx context.Context) (string, error) {
		encrypted, err := c.Encrypt(ctx, &kms.EncryptInput{KeyId: aws.String(alias), Plaintext: []byte("hello")})
		if err != nil {
			return "", err
		}
		if raw := middleware.GetRawResponse(encrypted.ResultMetadata).(*smithyhttp.Response); raw.ProtoMajor != 1 {
			return "", errors.New("the SDK uses " + raw.Proto)
		}
		_, err = c.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: encrypted.CiphertextBlob})
		return "", err
	}
}

// awsCreate has the SDK's default retries.
func awsCreate() roundTrip {
	c := newAWS()
	return func(ctx context.Context) (string, error) {
		key, err := c.CreateKey(ctx, nil)
		if err != nil {
			return "", err
		}
		id := key.KeyMetadata.KeyId
		_, err = c.UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: id, Description: id})
		return *id, err
	}
}

// newMeridian returns a client that knows only the shared name, so that it cannot fail over by itself.
func newMeridian() *client.Client {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	cfg.Endpoints = []string{"https://" + host}
	cfg.PartnerEndpoints = nil
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	return c
}

// call is the loop of docs/guides/clients.md, with the errors that docs/guides/go.md retries.
func call(ctx context.Context, c *client.Client, action string, params map[string]string, out any) error {
	for attempt := 1; ; attempt++ {
		_, err := c.Call(ctx, action, params, out)
		apiErr, isResponse := errors.AsType[*client.Error](err)
		canRetry := errors.Is(err, client.ErrUnreachable) || isResponse && apiErr.Details.Reason == client.ReasonHandover
		if !canRetry || errors.Is(err, client.ErrOutcomeUnknown) || attempt == 8 {
			return err
		}
		time.Sleep(time.Second)
	}
}

func meridianEncrypt() roundTrip {
	c := newMeridian()
	return func(ctx context.Context) (string, error) {
		var out struct{ CiphertextBlob string }
		if err := call(ctx, c, "Encrypt", map[string]string{"KeyId": alias, "Plaintext": "aGVsbG8="}, &out); err != nil {
			return "", err
		}
		return "", call(ctx, c, "Decrypt", map[string]string{"CiphertextBlob": out.CiphertextBlob}, nil)
	}
}

func meridianCreate() roundTrip {
	c := newMeridian()
	return func(ctx context.Context) (string, error) {
		var out struct{ KeyMetadata struct{ KeyID string } }
		if err := call(ctx, c, "CreateKey", nil, &out); err != nil {
			return "", err
		}
		id := out.KeyMetadata.KeyID
		return id, call(ctx, c, "UpdateKeyDescription", map[string]string{"KeyId": id, "Description": id}, nil)
	}
}
