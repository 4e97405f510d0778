package v3

import (
	"net/http"
	"slices"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

const unknownID = "00000000-0000-4000-8000-000000000000"

// testKeys creates a key, describes and lists it, and changes its state.
func testKeys(c, _ *caller) {
	created := c.createKey(&kms.CreateKeyRequest{Description: tea.String("first & <second>")})
	key := tea.StringValue(created.KeyId)
	for _, name := range []string{key, tea.StringValue(created.Arn), key} {
		got := c.describe(name)
		wantField(c, "DeletionProtection", got.DeletionProtection, "Disabled")
		got.DeletionProtection = nil // The SDK's type for the response of CreateKey lacks this field.
		if got.String() != created.String() {
			c.Errorf("%s is described as %v, want %v", name, got, created)
		}
	}
	for _, text := range []string{"second", "", "third"} {
		must(c, (*kms.Client).UpdateKeyDescription, &kms.UpdateKeyDescriptionRequest{KeyId: &key, Description: &text})
		if got := tea.StringValue(c.describe(key).Description); got != text {
			c.Errorf("description %q, want %q", got, text)
		}
	}
	c.subtest("list and filter", func() { c.checkListKeys(key) })
	c.subtest("states", func() { c.checkKeyStates(key) })
	c.createKey(&kms.CreateKeyRequest{KeyStorageMechanism: tea.String("Internal")})
	wantError(c, (*kms.Client).CreateKey, &kms.CreateKeyRequest{ProtectionLevel: tea.String("HSM")},
		http.StatusBadRequest, "Unsupported.ProtectionLevel")
	wantError(c, (*kms.Client).CreateKey, &kms.CreateKeyRequest{DKMSInstanceId: tea.String("kst-1")},
		http.StatusBadRequest, "InvalidParameter")
}

// checkListKeys checks that ListKeys includes an enabled key, unless a filter excludes it.
func (c *caller) checkListKeys(key string) {
	c.Helper()
	for _, list := range []struct {
		filters  *string
		isListed bool
	}{
		{nil, true},
		{c.json([]map[string]any{
			{"Key": "KeySpec", "Values": []string{"Aliyun_AES_256", "RSA_2048"}},
			{"Key": "KeyState", "Values": []string{"Enabled"}},
		}), true},
		{c.json([]map[string]any{{"Key": "KeyState", "Values": []string{"Disabled", "PendingDeletion"}}}), false},
	} {
		found, seen := false, 0
		for page := int32(1); ; page++ {
			request := &kms.ListKeysRequest{Filters: list.filters, PageNumber: &page, PageSize: tea.Int32(100)}
			response := must(c, (*kms.Client).ListKeys, request).Body
			for _, k := range response.Keys.Key {
				found = found || tea.StringValue(k.KeyId) == key
			}
			seen += len(response.Keys.Key)
			if len(response.Keys.Key) == 0 || seen >= int(tea.Int32Value(response.TotalCount)) {
				break
			}
		}
		if found != list.isListed {
			c.Errorf("with the filters %s the key is listed: %v; want %v",
				tea.StringValue(list.filters), found, list.isListed)
		}
	}
}

// checkKeyStates disables and enables a key, and schedules and cancels its deletion. Each change must apply on every
// node immediately.
func (c *caller) checkKeyStates(key string) {
	c.Helper()
	blob := c.encrypt(key, []byte("text"), nil).CiphertextBlob
	// wantState checks the key's state, and the error code of Decrypt. An empty code means success.
	wantState := func(state, code string) {
		c.Helper()
		for range c.clients {
			if got := tea.StringValue(c.describe(key).KeyState); got != state {
				c.Errorf("the key is %s, want %s", got, state)
			}
			if code == "" {
				c.decrypt(blob, nil)
			} else {
				wantError(c, (*kms.Client).Decrypt, &kms.DecryptRequest{CiphertextBlob: blob}, http.StatusConflict, code)
			}
		}
	}
	for range c.clients {
		must(c, (*kms.Client).DisableKey, &kms.DisableKeyRequest{KeyId: &key})
		wantState("Disabled", "Rejected.Disabled")
		must(c, (*kms.Client).EnableKey, &kms.EnableKeyRequest{KeyId: &key})
		wantState("Enabled", "")
		must(c, (*kms.Client).ScheduleKeyDeletion,
			&kms.ScheduleKeyDeletionRequest{KeyId: &key, PendingWindowInDays: tea.Int32(7)})
		wantState("PendingDeletion", "Rejected.PendingDeletion")
		if left := time.Until(c.parseTime(c.describe(key).DeleteDate)); left < 6*24*time.Hour || left > 7*24*time.Hour {
			c.Errorf("the key will be deleted in %v, want 6 to 7 days", left)
		}
		must(c, (*kms.Client).CancelKeyDeletion, &kms.CancelKeyDeletionRequest{KeyId: &key})
		wantState("Enabled", "")
	}
}

// testAliases creates an alias, points it at another key, lists it and deletes it.
func testAliases(c, _ *caller) {
	first, second := c.newKey(), c.newKey()
	for range c.clients {
		name := "alias/v3-" + randomHex(8)
		c.createAlias(name, first)
		c.wantAliases(first, name)
		must(c, (*kms.Client).UpdateAlias, &kms.UpdateAliasRequest{AliasName: &name, KeyId: &second})
		c.wantAliases(first)
		c.wantAliases(second, name)
		// ListAliases also returns the aliases of other tests, so only the length of its last page is checked.
		firstPage := must(c, (*kms.Client).ListAliases, &kms.ListAliasesRequest{PageSize: tea.Int32(1)}).Body
		total := int(tea.Int32Value(firstPage.TotalCount))
		last := int32((total + 99) / 100)
		page := must(c, (*kms.Client).ListAliases,
			&kms.ListAliasesRequest{PageNumber: &last, PageSize: tea.Int32(100)}).Body
		if want := total - 100*int(last-1); len(page.Aliases.Alias) != want {
			c.Errorf("the last page has %d aliases, want %d", len(page.Aliases.Alias), want)
		}
		must(c, (*kms.Client).DeleteAlias, &kms.DeleteAliasRequest{AliasName: &name})
		c.wantAliases(second)
		wantError(c, (*kms.Client).DescribeKey, &kms.DescribeKeyRequest{KeyId: &name},
			http.StatusNotFound, "Forbidden.AliasNotFound")
	}
}

func (c *caller) wantAliases(key string, want ...string) {
	c.Helper()
	for range c.clients {
		var names []string
		response := must(c, (*kms.Client).ListAliasesByKeyId, &kms.ListAliasesByKeyIdRequest{KeyId: &key})
		for _, alias := range response.Body.Aliases.Alias {
			names = append(names, tea.StringValue(alias.AliasName))
		}
		if !slices.Equal(names, want) {
			c.Errorf("key %s has the aliases %v, want %v", key, names, want)
		}
	}
}
