//go:build e2e

package e2e

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// misplace sends secrets where names are due, as a program does that mixes up its arguments. Their caller may be told them again.
func misplace(t *testing.T, c *client.Client, region *devregion.Region, key string, plant func(string, []byte) string) {
	t.Helper()
	wrong := func(place string) string { return plant("a plaintext in the place of "+place, randomBytes(32)) }
	for _, call := range []struct {
		version, action string
		params          map[string]string
	}{
		{client.DefaultVersion, "Encrypt", map[string]string{"KeyId": wrong("a key"), "Plaintext": "AAAA"}},
		{client.DefaultVersion, "DisableKey", map[string]string{"KeyId": wrong("a key to change")}},
		{client.DefaultVersion, "CreateAlias", map[string]string{"KeyId": key, "AliasName": wrong("an alias")}},
		{client.DefaultVersion, "DescribeKeyVersion", map[string]string{"KeyId": key, "KeyVersionId": wrong("a version")}},
		{client.DefaultVersion, "GenerateDataKey", map[string]string{"KeyId": key, "KeySpec": wrong("a data key's spec")}},
		{client.DefaultVersion, "CreateKey", map[string]string{"KeySpec": wrong("a key's spec"), "Origin": wrong("its origin")}},
		{client.DefaultVersion, "UpdateRotationPolicy", map[string]string{"KeyId": key, "EnableAutomaticRotation": "true", "RotationInterval": wrong("an interval")}},
		{client.DefaultVersion, wrong("an action"), nil},
		{client.RAMVersion, "GetUser", map[string]string{"UserName": wrong("a user")}},
		{client.RAMVersion, "GetPolicy", map[string]string{"PolicyType": "Custom", "PolicyName": wrong("a policy")}},
		{client.RAMVersion, "DeleteAccessKey", map[string]string{"UserName": "ann", "UserAccessKeyId": devregion.AccessKeySecret}},
	} {
		if _, err := c.CallVersion(t.Context(), call.version, call.action, call.params, nil); err == nil {
			t.Errorf("%s was not refused", call.action)
		}
	}
	swapped, err := client.New(client.Config{
		Endpoints: []string{region.Nodes[0].HTTPEndpoint()}, AccessKeyID: devregion.AccessKeySecret, Secret: crypto.Secret(devregion.AccessKeyID),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer swapped.Close()
	if _, err := swapped.Call(t.Context(), "ListKeys", nil, nil); err == nil {
		t.Error("a secret was taken for an id")
	}
}

// userSecret makes a user, and returns the secret of its access key.
func userSecret(t *testing.T, c *client.Client) []byte {
	t.Helper()
	var made struct {
		AccessKey struct{ AccessKeySecret string }
	}
	for _, action := range []string{"CreateUser", "CreateAccessKey"} {
		if _, err := c.CallVersion(t.Context(), client.RAMVersion, action, map[string]string{"UserName": "ann"}, &made); err != nil {
			t.Fatal(err)
		}
	}
	return []byte(made.AccessKey.AccessKeySecret)
}

// packTrail calls until a node has packed the lines of the calls before.
func packTrail(t *testing.T, c *client.Client, region *devregion.Region, key string) {
	t.Helper()
	params := map[string]string{"KeyId": key, "Reason": strings.Repeat("\x01", 1000)} // six bytes each in a line
	packed := filepath.Join(filepath.Dir(region.Nodes[0].DataDir), "*", "audit", "*", "uses-*.zst")
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		harness.Must[harness.KeyResponse](t, c, "DescribeKey", params)
		if found, _ := filepath.Glob(packed); found != nil { // the pattern is sound
			return
		}
	}
	t.Fatalf("no file is %s", packed)
}

// auditSays returns what a verb prints of the trails, which has to have an Encrypt.
func auditSays(t *testing.T, r *harness.Regions, args ...string) string {
	t.Helper()
	out, err := commandAsRoot(t, r, append([]string{"audit"}, args...)...).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte(`"action":"Encrypt"`)) {
		t.Errorf("audit %s: CombinedOutput returned %v: %.500s; want it to contain %q and no error",
			args[0], err, out, []byte(`"action":"Encrypt"`))
	}
	return string(out)
}

// commandAsRoot returns a command that calls the first node of the first region.
func commandAsRoot(t *testing.T, r *harness.Regions, args ...string) *exec.Cmd {
	c := exec.Command(harness.Binary, args...)
	c.Env = []string{
		"HOME=" + t.TempDir(), "MERIDIAN_ENDPOINT=" + r.Layout.Regions[0].Nodes[0].HTTPEndpoint(),
		"ALIBABA_CLOUD_ACCESS_KEY_ID=" + devregion.AccessKeyID,
		"ALIBABA_CLOUD_ACCESS_KEY_SECRET=" + devregion.AccessKeySecret,
	}
	return c
}

// wantInTrail shows that what is searched has the lines of the calls.
func wantInTrail(t *testing.T, region *devregion.Region, texts ...string) {
	t.Helper()
	var all []byte
	for _, n := range region.Nodes {
		all = append(all, trailOf(t, n.DataDir)...)
	}
	for _, text := range texts {
		if !bytes.Contains(all, []byte(text)) {
			t.Errorf("no audit trail has %s", text)
		}
	}
}
