package provider

import (
	"errors"
	"testing"

	"meridian/crypto/seal"
)

func TestCommandTellsARejectedLoginFromAnOutage(t *testing.T) {
	const fail = `echo "$1" >&2; exit 1`
	for _, tt := range []struct {
		script, text string
		isRejected   bool
	}{
		{fail, "error: PKCS11 function C_Login failed: rv = CKR_PIN_INCORRECT (0xa0)", true},
		{fail, "Connected to the HSM. CKR_PIN_LOCKED", true},
		{fail, "CKR_PIN_EXPIRED", true},
		{fail, "Error (0xC0000102 : LUNA_RET_UM_PIN_INCORRECT)", true},
		{fail, "pkcs11.exceptions.PinIncorrect", true},
		{fail, "connected; the password is incorrect", true},
		{fail, "Wrong user PIN, 2 tries left", true},
		{fail, "Failed to create session: Authentication failed", true},
		{fail, "tpm:session(1):the authorization HMAC check failed and DA counter incremented", true},
		{fail, "C_Login returned 0xa0", true},
		{fail, "Login failed", true},
		{`echo "$1"; exit 1`, "CKR_PIN_INCORRECT", true},
		{`echo "$1" >&2 | cat`, "CKR_PIN_INCORRECT", true},
		{"exit 77", "", true},

		{fail, "error: PKCS11 function C_Login failed: rv = CKR_DEVICE_ERROR (0x30)", false},
		{fail, "C_Login failed: rv = CKR_TOKEN_NOT_PRESENT (0xe0)", false},
		{fail, "No slot with a token was found.", false},
		{fail, "login failed: connection refused", false},
		{fail, "cat: /run/secrets/pin: No such file or directory", false},
		{fail, "ping failed while mapping the device", false},
		{fail, "", false},
		{`echo "$1" >&2; exit 75`, "cannot fetch the PIN", false},
	} {
		_, err := Command{Decrypt: shell(tt.script, tt.text)}.Unprotect(t.Context(), nil)
		if err == nil || errors.Is(err, seal.ErrLoginRejected) != tt.isRejected {
			t.Errorf("%s with %q: got %v, want an error for which isRejected is %t", tt.script, tt.text, err, tt.isRejected)
		}
	}
}
