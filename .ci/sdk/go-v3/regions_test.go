package v3

import (
	"os"
	"strings"
	"testing"

	openapiutil "github.com/alibabacloud-go/darabonba-openapi/v2/utils"
	kms "github.com/alibabacloud-go/kms-20160120/v3/client"
	"github.com/alibabacloud-go/tea/tea"

	"meridian/ci/sdktest"
)

type region = sdktest.Region

// variant is one way in which the SDK can talk to a node.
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

// newClient returns the SDK's client for one node, which checks certificates against the region's own authority.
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
