//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// Each command waits for input on a terminal, with echo off only if it asks for a secret. After half a line and a
// single Ctrl-C, the command must exit with code 130 and leave echo on.
func TestOneCtrlCEndsEveryPrompt(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Meridian-Region", "east")
		fmt.Fprint(w, `{"KeyMetadata":{"KeyId":"k","Origin":"EXTERNAL","KeySpec":"Aliyun_AES_256"}}`)
	}))
	defer node.Close()
	clitest.Isolate(t)
	t.Setenv("MERIDIAN_ENDPOINT", node.URL)
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "someone")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "the-secret-of-someone")
	for _, test := range []struct {
		line, question string
		isSecret       bool
	}{
		{line: "user end-sessions app", question: "[region east] Type app to end the sessions: "},
		{line: "encrypt alias/a", question: "Ctrl-D"},
		{line: "encrypt alias/a --batch", question: "Ctrl-D"},
		{line: "policy put p", question: "Ctrl-D"},
		{line: "decrypt aGVsbG8=", question: "[y/N] "},
		{line: "key import alias/a --format hex", question: "Key material (hex): ", isSecret: true},
		{line: "key list --access-key-id other", question: "Secret of access key other: ", isSecret: true},
	} {
		t.Run(test.line, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
			defer cancel()
			c := exec.CommandContext(ctx, harness.Binary, strings.Fields(test.line)...)
			terminal := startOnTerminal(t, c)
			for screen := ""; !strings.Contains(screen, test.question); {
				part := make([]byte, 1024)
				n, err := terminal.Read(part)
				if err != nil {
					t.Fatalf("got %q and %v, want the question %q", screen, c.Wait(), test.question)
				}
				screen += string(part[:n])
			}
			if got := hasEcho(t, terminal); got == test.isSecret {
				t.Errorf("echo at the prompt: got %t, want %t", got, !got)
			}
			if _, err := terminal.WriteString("half a line\x03"); err != nil {
				t.Fatal(err)
			}
			err := c.Wait()
			if c.ProcessState.ExitCode() != clierr.ExitInterrupted || !hasEcho(t, terminal) {
				t.Errorf("got %v and echo %t, want exit code 130 and echo", err, hasEcho(t, terminal))
			}
		})
	}
}

// startOnTerminal starts a command on a new pseudo-terminal, and returns the user's end of that terminal.
func startOnTerminal(t *testing.T, c *exec.Cmd) *os.File {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, terminal.Close()) })
	must.OK(t, unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(terminal.Fd()), unix.TIOCGPTN)
	must.OK(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must.OK(t, err)
	defer tty.Close()
	c.Stdin = tty
	c.Stdout = tty
	c.Stderr = tty
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must.OK(t, c.Start())
	return terminal
}

func hasEcho(t *testing.T, terminal *os.File) bool {
	state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	return state.Lflag&unix.ECHO != 0
}
