package provider

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"meridian/store/seal"
)

func shell(script string, args ...string) []string {
	return append([]string{"sh", "-c", script, "sh"}, args...)
}

// CheckProtector encrypts and decrypts a test key with the two configured programs. Each way in which a program can
// misbehave must give an error that describes it, without revealing the key.
func TestCommandProtectsANodeKey(t *testing.T) {
	encode := []string{"base64"}
	decode := []string{"base64", "-d"}
	for _, tt := range []struct {
		name             string
		encrypt, decrypt []string
		want             string
	}{
		{"works", encode, decode, ""},
		{"warns at length", encode, shell("head -c 100000 /dev/zero >&2; base64 -d"), ""},
		{"missing", []string{"/no/such/program"}, decode, "/no/such/program"},
		{"fails", encode, shell("echo no; echo token locked >&2; exit 3"), "sh: exit status 3: token locked"},
		{"does not encrypt", []string{"cat"}, []string{"cat"}, "without encrypting it"},
		{"prints nothing", []string{"true"}, decode, "returned 0 bytes"},
		{"wrong key", encode, shell("head -c 32 /dev/zero"), "32 bytes that are not the key"},
		{"adds a line break", encode, shell("base64 -d; echo"), "33 bytes that are not the key"},
		{"prints for ever", encode, []string{"yes"}, "longer than 32768 bytes"},
		{"prints the key as an error", shell("base64 >&2; exit 1"), decode, "exit status 1: [redacted]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			key := seal.NewNodeKey("unused", Command{Encrypt: tt.encrypt, Decrypt: tt.decrypt})
			err := key.CheckProtector(t.Context())
			if tt.want != "" {
				wantError(t, err, tt.want)
			} else if err != nil {
				t.Fatal(err)
			}
		})
	}
}

// The external program runs in the directory /, and does not inherit the server's environment variable ROOT_SECRET.
func TestCommandSeesNoSecretOfTheServer(t *testing.T) {
	t.Setenv("ROOT_SECRET", "secret")
	got, err := Command{Encrypt: shell(`echo "$(pwd) $ROOT_SECRET."`)}.Protect(t.Context(), nil)
	if string(got) != "/ .\n" || err != nil {
		t.Errorf("got %q and %v, want the root directory and no variable", got, err)
	}
}

// The external decrypt program hangs, and its child process holds a FIFO open. After the timeout, the test must read
// EOF from the FIFO, which shows that the child was killed too.
func TestCommandKillsTheChildrenOfAHangingProgram(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, expire := newManualDeadline(t)
	result := make(chan error)
	go func() {
		_, err := Command{Decrypt: shell(`sleep 3600 >"$1" & wait`, pipe)}.Unprotect(ctx, nil)
		result <- err
	}()
	child, err := os.Open(pipe) // returns once the child runs
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	expire()
	wantError(t, <-result, "sh: timed out")
	if _, err := io.ReadAll(child); err != nil { // returns once the child has exited
		t.Fatal(err)
	}
}

// If the server runs as root and another user owns its configuration file, the external program must run as that user,
// without root's groups. Otherwise that user could make root run any program.
func TestCommandOfRootRunsAsTheOwnerOfTheConfiguration(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	if err := os.Chown(dir, 54321, 0); err != nil {
		t.Skipf("cannot change a file's owner: %v", err)
	}
	p := Command{Encrypt: shell("id -u; id -G"), Sources: []string{filepath.Join(dir, "missing.yaml"), "/", dir}}
	if got, err := p.Protect(t.Context(), nil); string(got) != "54321\n54321\n" || err != nil {
		t.Errorf("the program has the ids %q (%v), want only 54321", got, err)
	}
}

// diagnostic turns a program's error output into a short, one-line suffix for an error message. The suffix must not
// show a key, whether raw, in hex or in Base64.
func TestDiagnosticHidesKeys(t *testing.T) {
	key := []byte("\xfb\xff\xfe\x00a key of thirty-two byte\xfb\xff\xfe\x01")
	for text, want := range map[string]string{
		"":                                     "",
		"cannot open\n\t/usr/lib/libhsm.so\n":  ": cannot open /usr/lib/libhsm.so",
		string(key):                            ": its error output is not text",
		hex.EncodeToString(key):                ": [redacted]",
		fmt.Sprintf("% x", key):                ": [redacted]",
		base64.StdEncoding.EncodeToString(key): ": [redacted]",
		base64.URLEncoding.EncodeToString(key): ": [redacted]",
		strings.Repeat("x ", 1000):             ": " + strings.Repeat("x ", maxDiagnosticRunes/2) + "...",
	} {
		if got := diagnostic([]byte(text)); got != want {
			t.Errorf("diagnostic(%q) = %q, want %q", text, got, want)
		}
	}
}
