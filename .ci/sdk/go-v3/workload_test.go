package v3

import (
	"os"
	"testing"

	openapiutil "github.com/alibabacloud-go/darabonba-openapi/v2/utils"
	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/aliyun/credentials-go/credentials"

	"meridian/ci/sdktest"
)

// The SDK's OIDC provider exchanges a token file for temporary credentials (a session). When they expire, it must get
// new ones, so that Encrypt keeps working.
func TestWorkloadRenewsItsSession(t *testing.T) {
	workload := sdktest.BecomeWorkload(t, "ALIBABA_CLOUD_ENDPOINT")
	endpoint := os.Getenv("ALIBABA_CLOUD_ENDPOINT")
	workload.CheckRenewal(func() func() error {
		credential, err := credentials.NewCredential(&credentials.Config{Type: new("oidc_role_arn"), STSEndpoint: &endpoint})
		if err != nil {
			t.Fatal(err)
		}
		return func() error {
			for _, signature := range []*string{nil, new("v2")} { // the default and the older signature version
				client, err := kms.NewClient(&openapiutil.Config{
					Endpoint: &endpoint, Credential: credential, SignatureAlgorithm: signature,
				})
				if err != nil {
					return err
				}
				if _, err := client.Encrypt(&kms.EncryptRequest{KeyId: new("alias/demo"), Plaintext: new("aGk=")}); err != nil {
					return err
				}
			}
			return nil
		}
	})
}
