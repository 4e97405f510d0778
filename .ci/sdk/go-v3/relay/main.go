// Relay makes calls with the official SDK for tests in the main module, which must not depend on the SDK. It serves
// JSON-RPC on its standard input and output, until the input ends.
package main

import (
	"encoding/base64"
	"errors"
	"io"
	"log"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"

	openapiutil "github.com/alibabacloud-go/darabonba-openapi/v2/utils"
	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

const timeoutMilliseconds = 10_000

// Request is a call to one node. Data is the plaintext or the ciphertext.
type Request struct {
	Region, Address, CA string
	AccessKeyID, Secret string
	Key, Data           string
}

// Response holds the result of a call, or the status and the code of the API's error. Any other failure is an error of
// the RPC.
type Response struct {
	Data, Version string
	Status        int
	Code          string
}

// SDK is the RPC service.
type SDK struct{}

// Encrypt encrypts r.Data with r.Key.
func (SDK) Encrypt(r Request, response *Response) error {
	c, err := r.newClient()
	if err != nil {
		return err
	}
	plaintext := base64.StdEncoding.EncodeToString([]byte(r.Data))
	result, err := c.Encrypt(&kms.EncryptRequest{KeyId: &r.Key, Plaintext: &plaintext})
	if err != nil {
		return response.setError(err)
	}
	response.Data = tea.StringValue(result.Body.CiphertextBlob)
	response.Version = tea.StringValue(result.Body.KeyVersionId)
	return nil
}

// Decrypt decrypts r.Data.
func (SDK) Decrypt(r Request, response *Response) error {
	c, err := r.newClient()
	if err != nil {
		return err
	}
	result, err := c.Decrypt(&kms.DecryptRequest{CiphertextBlob: &r.Data})
	if err != nil {
		return response.setError(err)
	}
	plaintext, err := base64.StdEncoding.DecodeString(tea.StringValue(result.Body.Plaintext))
	response.Data = string(plaintext)
	return err
}

// newClient is cheap, because the SDK keeps its connections in a pool for each address.
func (r Request) newClient() (*kms.Client, error) {
	return kms.NewClient(&openapiutil.Config{
		AccessKeyId:     &r.AccessKeyID,
		AccessKeySecret: &r.Secret,
		RegionId:        &r.Region,
		Endpoint:        &r.Address,
		Ca:              &r.CA,
		ReadTimeout:     tea.Int(timeoutMilliseconds),
	})
}

// setError stores an error of the API, and returns any other error.
func (r *Response) setError(err error) error {
	apiError, ok := errors.AsType[*tea.SDKError](err)
	if !ok || apiError.StatusCode == nil {
		return err
	}
	r.Status = *apiError.StatusCode
	r.Code = tea.StringValue(apiError.Code)
	return nil
}

func main() {
	if err := rpc.Register(SDK{}); err != nil {
		log.Fatal(err)
	}
	jsonrpc.ServeConn(struct {
		io.Reader
		io.WriteCloser
	}{os.Stdin, os.Stdout})
}
