package cli

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// OpenBrowser shows the URL in the user's browser, and warns if that fails. It starts nothing without a display, where
// xdg-open would run a text browser that takes over the terminal and uses up the URL.
func OpenBrowser(url string, p *cliout.Printer) {
	program := "open"
	if runtime.GOOS != "darwin" {
		if os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "" {
			return
		}
		program = "xdg-open"
	}
	warn := func(err error) { p.Warn("%s could not start a browser (%v). Open the URL yourself.", program, err) }
	cmd := exec.Command(program, url)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.Contains(name, "SECRET") // Each SDK has its own name for the access key's secret.
	})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C must not end the browser.
	if err := cmd.Start(); err != nil {
		warn(err)
		return
	}
	// The program may run as long as the browser does, so the command does not wait for this goroutine.
	go func() {
		if err := cmd.Wait(); err != nil {
			warn(err)
		}
	}()
}
