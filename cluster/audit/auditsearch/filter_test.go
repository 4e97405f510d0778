package auditsearch

import (
	"fmt"
	"strings"
	"testing"
)

func TestAuditFiltersTranslateOrReject(t *testing.T) {
	for list, want := range map[string]string{
		"decrypt":                    "[BatchDecrypt Decrypt] <nil>",
		"kms:ReEncryptFrom":          "[BatchReEncrypt ReEncrypt] <nil>",
		"ram:CreateUser, DisableKey": "[CreateUser DisableKey] <nil>",
		"DestroyKeys RestoreBackup":  "[DestroyKeys RestoreBackup] <nil>",
		"Decrpyt":                    `[] unknown action "Decrpyt" (the closest match is Decrypt)`,
		"kms:*":                      `[] unknown action "*"`,
		",":                          "[] the list contains no action",
	} {
		if got := strings.TrimSpace(fmt.Sprintln(ParseActions(list))); got != want {
			t.Errorf("actions %q: got %s, want %s", list, got, want)
		}
	}
	for text, want := range map[string]string{
		"ok": "OK", "Success": "OK", "Refused": "refused", "denied": "refused", "not_sent": "NOT_SENT",
		"forbidden.nopermission": "Forbidden.NoPermission", "OK,refused": "", "403": "",
	} {
		if got, err := ParseOutcome(text); got != want || (err == nil) != (want != "") {
			t.Errorf("outcome %q: got %q, %v; want %q", text, got, err, want)
		}
	}
}
