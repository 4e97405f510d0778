package v3

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// testVersions rotates a key manually on each node. Under "meridian dev" there is no minimum time between versions.
func testVersions(c, _ *caller) {
	key, text := c.newKey(), []byte("older than the key's version")
	ids := c.versions(key)
	var blobs []*string
	for range c.clients {
		blobs = append(blobs, c.encrypt(key, text, payments).CiphertextBlob)
		created := must(c, (*kms.Client).CreateKeyVersion, &kms.CreateKeyVersionRequest{KeyId: &key}).Body.KeyVersion
		ids = append([]string{tea.StringValue(created.KeyVersionId)}, ids...)
		for range c.clients {
			got := must(c, (*kms.Client).DescribeKeyVersion,
				&kms.DescribeKeyVersionRequest{KeyId: &key, KeyVersionId: created.KeyVersionId}).Body.KeyVersion
			if got.String() != created.String() {
				c.Errorf("version %v, want %v", got, created)
			}
			if got := tea.StringValue(c.encrypt(key, text, nil).KeyVersionId); got != ids[0] {
				c.Errorf("encrypted under version %s, want %s", got, ids[0])
			}
		}
	}
	if got := c.versions(key); !slices.Equal(got, ids) {
		c.Errorf("the versions are %v, want %v", got, ids)
	}
	for _, blob := range blobs {
		if got := c.decrypt(blob, payments); !bytes.Equal(got, text) {
			c.Errorf("decrypted %q, want %q", got, text)
		}
	}
	wantError(c, (*kms.Client).DescribeKeyVersion,
		&kms.DescribeKeyVersionRequest{KeyId: &key, KeyVersionId: tea.String(unknownID)},
		http.StatusNotFound, "Forbidden.KeyVersionNotFound")
}

// versions lists a key's versions in pages of two.
func (c *caller) versions(key string) (ids []string) {
	c.Helper()
	for page := int32(1); ; page++ {
		request := &kms.ListKeyVersionsRequest{KeyId: &key, PageNumber: &page, PageSize: tea.Int32(2)}
		response := must(c, (*kms.Client).ListKeyVersions, request).Body
		for _, version := range response.KeyVersions.KeyVersion {
			ids = append(ids, tea.StringValue(version.KeyVersionId))
		}
		if len(response.KeyVersions.KeyVersion) < 2 || len(ids) >= int(tea.Int32Value(response.TotalCount)) {
			return ids
		}
	}
}

// testRotation turns automatic rotation on and off on each node.
func testRotation(c, _ *caller) {
	request := &kms.CreateKeyRequest{EnableAutomaticRotation: tea.Bool(true), RotationInterval: tea.String("30d")}
	key := tea.StringValue(c.createKey(request).KeyId)
	c.wantRotation(key, "Enabled", 30*24*time.Hour)
	for i := range c.clients {
		days := 7 + i
		must(c, (*kms.Client).UpdateRotationPolicy, &kms.UpdateRotationPolicyRequest{
			KeyId: &key, EnableAutomaticRotation: tea.Bool(true), RotationInterval: tea.String(fmt.Sprintf("%dd", days))})
		c.wantRotation(key, "Enabled", time.Duration(days)*24*time.Hour)
	}
	// The interval may be at most 730 days, and is required.
	wantError(c, (*kms.Client).UpdateRotationPolicy, &kms.UpdateRotationPolicyRequest{
		KeyId: &key, EnableAutomaticRotation: tea.Bool(true), RotationInterval: tea.String("731d")},
		http.StatusBadRequest, "InvalidParameter")
	wantError(c, (*kms.Client).UpdateRotationPolicy, &kms.UpdateRotationPolicyRequest{
		KeyId: &key, EnableAutomaticRotation: tea.Bool(true)}, http.StatusBadRequest, "MissingParameter")
	for range c.clients {
		must(c, (*kms.Client).UpdateRotationPolicy,
			&kms.UpdateRotationPolicyRequest{KeyId: &key, EnableAutomaticRotation: tea.Bool(false)})
		c.wantRotation(key, "Disabled", 0)
	}
}

func (c *caller) wantRotation(key, state string, interval time.Duration) {
	c.Helper()
	for range c.clients {
		got := c.describe(key)
		if tea.StringValue(got.AutomaticRotation) != state {
			c.Errorf("automatic rotation %s, want %s", tea.StringValue(got.AutomaticRotation), state)
		}
		if interval == 0 {
			continue
		}
		every, err := time.ParseDuration(tea.StringValue(got.RotationInterval))
		if err != nil || every != interval {
			c.Errorf("the rotation interval is %v (%v), want %v", every, err, interval)
		}
		next := c.parseTime(got.LastRotationDate).Add(interval)
		if !c.parseTime(got.NextRotationDate).Equal(next) {
			c.Errorf("the next rotation is on %s, want %v", tea.StringValue(got.NextRotationDate), next)
		}
	}
}

// testDeletionProtection checks that a protected key cannot be scheduled for deletion. It names the key by its ARN.
// Terraform sends a KeyId instead, which testUntypedRequests covers.
func testDeletionProtection(c, _ *caller) {
	created := c.createKey(&kms.CreateKeyRequest{})
	for range c.clients {
		must(c, (*kms.Client).SetDeletionProtection, &kms.SetDeletionProtectionRequest{
			ProtectedResourceArn: created.Arn, EnableDeletionProtection: tea.Bool(true),
			DeletionProtectionDescription: tea.String("keeps the books")})
		got := c.describe(tea.StringValue(created.KeyId))
		wantField(c, "DeletionProtection", got.DeletionProtection, "Enabled")
		wantField(c, "DeletionProtectionDescription", got.DeletionProtectionDescription, "keeps the books")
		wantError(c, (*kms.Client).ScheduleKeyDeletion,
			&kms.ScheduleKeyDeletionRequest{KeyId: created.KeyId, PendingWindowInDays: tea.Int32(7)},
			http.StatusConflict, "Rejected.DeletionProtection")
		must(c, (*kms.Client).SetDeletionProtection,
			&kms.SetDeletionProtectionRequest{ProtectedResourceArn: created.Arn,
				EnableDeletionProtection: tea.Bool(false)})
		if got := tea.StringValue(c.describe(tea.StringValue(created.KeyId)).DeletionProtection); got != "Disabled" {
			c.Errorf(`deletion protection %s; want "Disabled"`, got)
		}
	}
	must(c, (*kms.Client).ScheduleKeyDeletion,
		&kms.ScheduleKeyDeletionRequest{KeyId: created.KeyId, PendingWindowInDays: tea.Int32(7)})
}
