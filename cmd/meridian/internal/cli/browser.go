package cli

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

// browserCommand returns the command that opens a URL, or nil. Without a display, only BROWSER counts, because xdg-open
// would run a text browser that takes over the terminal and uses up the URL. As for xdg-open, BROWSER lists commands
// between colons, in which %s stands for the URL.
func browserCommand(url string) (command []string) {
	switch {
	case runtime.GOOS == "darwin":
		return []string{"open", url}
	case os.Getenv("DISPLAY") != "", os.Getenv("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open", url}
	}
	for entry := range strings.SplitSeq(target.Getenv("BROWSER"), ":") {
		if strings.TrimSpace(entry) == "" {
			continue
		}
		if !strings.Contains(entry, "%s") {
			entry += " %s"
		}
		command = strings.Fields(entry)
		for i := 1; i < len(command); i++ {
			command[i] = strings.ReplaceAll(command[i], "%s", url)
		}
		if _, err := exec.LookPath(command[0]); err == nil {
			break
		}
	}
	return command
}

// OpenBrowser shows the URL in the user's browser, if there is one, and warns if that fails.
func OpenBrowser(url string, p *cliout.Printer) {
	command := browserCommand(url)
	if command == nil {
		return
	}
	program := command[0]
	warn := func(err error) { p.Warn("%s could not start a browser (%v). Open the URL yourself.", program, err) }
	cmd := exec.Command(program, command[1:]...)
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
