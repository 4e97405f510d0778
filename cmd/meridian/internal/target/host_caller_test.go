package target

import (
	"os"
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// checkCallerOnHost resolves a command's target on a node's host, and returns the result of CheckHostCaller. settings
// lists environment variables as NAME=VALUE, separated by spaces.
func checkCallerOnHost(t *testing.T, settings string) error {
	clitest.Isolate(t)
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "ALI") {
			t.Setenv(name, "")
		}
	}
	writeHost(t)
	for pair := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	flags := newClientFlags()
	target, err := newResolver(flags, nil).Own(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return flags.CheckHostCaller(target, func(err error) { t.Errorf("unexpected warning: %v", err) })
}

func TestHostDoesNotCallAsRootBesideMeridiansCredentials(t *testing.T) {
	id, secret := access.NewAccessKey()
	for _, tc := range []struct{ settings, unset string }{
		{"AWS_ACCESS_KEY_ID=" + id + " AWS_SECRET_ACCESS_KEY=" + string(secret), "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY"},
		{"AWS_ACCESS_KEY=" + id + " MERIDIAN_ENDPOINT=https://n2:9410", "AWS_ACCESS_KEY"},
		{"ALICLOUD_ACCESS_KEY=" + id, "ALICLOUD_ACCESS_KEY"},
		{"ALIBABA_CLOUD_ACCESS_KEY_SECRET=" + string(secret), "ALIBABA_CLOUD_ACCESS_KEY_SECRET"},
		{"AWS_ACCESS_KEY_ID=STS.ABCDEFGHIJKLMNOPQRSTUVWXYZ", "AWS_ACCESS_KEY_ID"},
		{"ALIBABA_CLOUD_SECURITY_TOKEN=mses1.abc", "ALIBABA_CLOUD_SECURITY_TOKEN"},
		{"ALIBABA_CLOUD_ROLE_ARN=acs:ram::1:role/app", "ALIBABA_CLOUD_ROLE_ARN"},
		{"ALIBABA_CLOUD_OIDC_TOKEN_FILE=" + DefaultTokenFile, "ALIBABA_CLOUD_OIDC_TOKEN_FILE"},
		{
			"AWS_ROLE_ARN=arn:aws:iam::000000000001:role/app AWS_WEB_IDENTITY_TOKEN_FILE=token",
			"AWS_ROLE_ARN AWS_WEB_IDENTITY_TOKEN_FILE",
		},
	} {
		t.Run(tc.unset, func(t *testing.T) {
			err := checkCallerOnHost(t, tc.settings)
			if err == nil || !strings.HasSuffix(err.Error(), "unset "+tc.unset) {
				t.Errorf("got %v, want an error that advises to unset %s", err, tc.unset)
			}
		})
	}
}

func TestHostAcceptsOtherCredentialsInTheEnvironment(t *testing.T) {
	for name, settings := range map[string]string{
		"cleared variables":     "ALICLOUD_ACCESS_KEY= ALIBABA_CLOUD_ROLE_ARN=",
		"root's own access key": "ALICLOUD_ACCESS_KEY=root ALICLOUD_SECRET_KEY=hostsecret",
		"a user that is used":   "ALIBABA_CLOUD_ACCESS_KEY_ID=MRDUAPP ALIBABA_CLOUD_ACCESS_KEY_SECRET=s AWS_ACCESS_KEY_ID=MRDUSHOP",
		"a key of AWS":          "AWS_ACCESS_KEY_ID=AKIAEXAMPLE AWS_SECRET_ACCESS_KEY=s AWS_ENDPOINT_URL_KMS=https://kms.example",
		"a session of Alibaba":  "ALICLOUD_ACCESS_KEY=STS.NUgYrLnoC37mZZCNnAbez ALICLOUD_SECURITY_TOKEN=CAIS",
		"a role of AWS":         "AWS_ROLE_ARN=arn:aws:iam::123456789012:role/node AWS_WEB_IDENTITY_TOKEN_FILE=token",
		"a role of ACK in an account with the region's id": "ALIBABA_CLOUD_ROLE_ARN=acs:ram::1:role/node " +
			"ALIBABA_CLOUD_OIDC_TOKEN_FILE=/var/run/secrets/ack.alibabacloud.com/rrsa-tokens/token",
	} {
		t.Run(name, func(t *testing.T) {
			if err := checkCallerOnHost(t, settings); err != nil {
				t.Error(err)
			}
		})
	}
}
