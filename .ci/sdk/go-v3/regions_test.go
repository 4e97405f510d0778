package v3

import (
	"os"
	"strings"
	"testing"

	openapiutil "github.com/alibabacloud-go/darabonba-openapi/v2/utils"
	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"

	"meridian/ci/sdktest"
)

type region = sdktest.Region

// variant is a combination of the SDK's settings for requests.
type variant struct {
	scheme    string // http, https
	signature string // "": the SDK's default, ACS3-HMAC-SHA256; "v2": the older RPC signature
}

func (v variant) name() string {
	if v.signature == "" {
		return v.scheme + " ACS3-HMAC-SHA256"
	}
	return v.scheme + " HMAC-SHA1"
}

// newClient returns an SDK client for one node. It trusts only the region's CA.
func (v variant) newClient(t *testing.T, r region, node int, id, secret string) *kms.Client {
	t.Helper()
	config := &openapiutil.Config{
		AccessKeyId:     tea.String(id),
		AccessKeySecret: tea.String(secret),
		RegionId:        tea.String(r.ID),
		Protocol:        tea.String(v.scheme),
		Endpoint:        tea.String(strings.TrimPrefix(r.HTTPEndpoints[node], "http://")),
	}
	if v.signature != "" {
		config.SignatureAlgorithm = tea.String(v.signature)
	}
	if v.scheme == "https" {
		pem, err := os.ReadFile(r.CAFile)
		if err != nil {
			t.Fatal(err)
		}
		config.Ca = tea.String(string(pem))
		config.Endpoint = tea.String(strings.TrimPrefix(r.Endpoints[node], "https://"))
	}
	client, err := kms.NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	return client
}
