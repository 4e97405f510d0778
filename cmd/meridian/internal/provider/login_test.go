package provider

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"meridian/store/seal"
)

// The node must not retry a rejected PIN, because an HSM locks itself after a few attempts. It may retry after an
// outage. Each case runs a shell script as the program that decrypts the root key, and passes the case's text as $1.
// The script's output and exit code decide whether the error is ErrLoginRejected.
func TestCommandDistinguishesARejectedLoginFromAnOutage(t *testing.T) {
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
		{"exit 77", "", true}, // EX_NOPERM
		{fail, "hsm1: connection refused. hsm2: CKR_PIN_INCORRECT", true},
		{fail, "hsm1 is unreachable. hsm2: incorrect PIN", true},
		{fail, "Connected to the Network HSM. C_OpenSession: CKR_OK. Authentication failed", true},
		{fail, "invalid credentials", true},

		{fail, "error: PKCS11 function C_Login failed: rv = CKR_DEVICE_ERROR (0x30)", false},
		{fail, "C_Login failed: rv = CKR_TOKEN_NOT_PRESENT (0xe0)", false},
		{fail, "C_Login failed: rv = CKR_GENERAL_ERROR (0x5)", false},
		{fail, "C_Login failed: rv = CKR_FUNCTION_FAILED (0x6)", false},
		{fail, "Unable to locate credentials", false},
		{fail, "authentication failed: connection timed out", false},
		{fail, "login: cannot connect to the HSM", false},
		{fail, "No slot with a token was found.", false},
		{fail, "login failed: connection refused", false},
		{fail, "cat: /run/secrets/pin: No such file or directory", false},
		{fail, "ping failed while mapping the device", false},
		{fail, "", false},
		{`echo "$1" >&2; exit 75`, "cannot fetch the PIN", false}, // EX_TEMPFAIL
	} {
		_, err := Command{Decrypt: shell(tt.script, tt.text)}.Unprotect(t.Context(), nil)
		if err == nil || errors.Is(err, seal.ErrLoginRejected) != tt.isRejected {
			t.Errorf("%s with %q: got %v, want an error for which isRejected is %t", tt.script, tt.text, err, tt.isRejected)
		}
	}
}

// Some HSM tools exit with 0 after a rejected PIN, so their output must be examined too. A device error, or a prompt
// from a program that works, is not a rejected login.
func TestCommandDetectsARejectedLoginDespiteExitCodeZero(t *testing.T) {
	encode := []string{"base64"}
	decode := []string{"base64", "-d"}
	for _, tt := range []struct {
		encrypt, decrypt []string
		isRejected       bool
	}{
		{encode, shell("echo Login failed >&2"), true},
		{encode, shell("echo Login failed"), true},
		{encode, shell("echo CKR_PIN_INCORRECT"), true},
		{encode, shell("printf %32s CKR_PIN_INCORRECT"), true},
		{encode, shell("echo Using slot 0; echo C_Login returned 0xa0 >&2"), true},
		{shell("echo Login failed >&2"), decode, true},
		{shell("echo CKR_PIN_INCORRECT"), decode, true},

		{encode, shell("echo C_Login failed: CKR_DEVICE_ERROR >&2"), false},
		{encode, shell("echo Enter PIN: >&2; base64 -d"), false},
		{shell("echo Enter PIN: >&2; base64"), decode, false},
	} {
		key := seal.NewNodeKey(filepath.Join(t.TempDir(), "seal.key"), Command{Encrypt: tt.encrypt, Decrypt: tt.decrypt})
		if err := key.CheckProtector(t.Context()); errors.Is(err, seal.ErrLoginRejected) != tt.isRejected {
			t.Errorf("%q and %q: got %v, want isRejected to be %t", tt.encrypt, tt.decrypt, err, tt.isRejected)
		}
	}
}

// The decrypt program prints a text and hangs until it is cancelled. A prompt for the PIN must not count as a rejected
// login, but the HSM's error code for a wrong PIN must.
func TestInterruptedCommandCountsAsARejectedLoginOnlyIfItsOutputSaysSo(t *testing.T) {
	for text, isRejected := range map[string]bool{"Please enter User PIN:": false, "CKR_PIN_INCORRECT": true} {
		pipe := filepath.Join(t.TempDir(), "pipe")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			if _, err := os.ReadFile(pipe); err != nil { // returns once the program has printed the text
				t.Error(err)
			}
		}()
		_, err := Command{Decrypt: shell(`echo "$1" >&2; : >"$2"; sleep 3600`, text, pipe)}.Unprotect(ctx, nil)
		if err == nil || errors.Is(err, seal.ErrLoginRejected) != isRejected {
			t.Errorf("%q: got %v, want an error for which isRejected is %t", text, err, isRejected)
		}
	}
}
