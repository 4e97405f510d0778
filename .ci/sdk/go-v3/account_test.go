package v3

import (
	"net/http"
	"strings"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// testAccount calls each node with the actions that do not involve a key.
func testAccount(c, other *caller) {
	for range c.clients {
		status, err := c.node().DescribeAccountKmsStatus()
		if err != nil || tea.StringValue(status.Body.AccountStatus) != "Enabled" {
			c.Errorf("DescribeAccountKmsStatus returned %v (%v), want the status Enabled", status, err)
		}
	}
	for range c.clients {
		_, err := c.node().OpenKmsService()
		c.checkError("OpenKmsService", err, http.StatusBadRequest, "Forbidden.Opened")
	}
	for range c.clients {
		known, err := c.node().DescribeRegions()
		if err != nil {
			c.Fatal(err)
		}
		r := known.Body.Regions.Region
		if len(r) != 2 || tea.StringValue(r[0].RegionId) != c.region.ID || tea.StringValue(r[1].RegionId) != other.region.ID {
			c.Errorf("DescribeRegions returned %v, want %s and %s", r, c.region.ID, other.region.ID)
		}
	}
	c.subtest("random passwords", func() { checkPasswords(c) })
}

func checkPasswords(c *caller) {
	seen := make(map[string]bool)
	for range c.clients {
		response := must(c, (*kms.Client).GetRandomPassword, &kms.GetRandomPasswordRequest{})
		password := tea.StringValue(response.Body.RandomPassword)
		if len(password) != 32 {
			c.Errorf("the password has %d characters, want 32", len(password))
		}
		if seen[password] {
			c.Error("the same password was returned twice")
		}
		seen[password] = true
	}
	digits := tea.StringValue(must(c, (*kms.Client).GetRandomPassword, &kms.GetRandomPasswordRequest{
		PasswordLength:          tea.String("128"),
		ExcludeCharacters:       tea.String("13579"),
		RequireEachIncludedType: tea.String("false"),
		ExcludeLowercase:        tea.String("true"),
		ExcludeUppercase:        tea.String("true"),
		ExcludePunctuation:      tea.String("true"),
	}).Body.RandomPassword)
	if len(digits) != 128 || strings.Trim(digits, "02468") != "" {
		c.Errorf("got the password %q, want 128 even digits", digits)
	}
	wantError(c, (*kms.Client).GetRandomPassword, &kms.GetRandomPasswordRequest{PasswordLength: tea.String("129")},
		http.StatusBadRequest, "InvalidParameter")
}
