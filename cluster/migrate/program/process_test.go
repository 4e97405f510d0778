package program

import (
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A program that ignores SIGTERM may keep running for killDelay, and is then killed. The process is real, but the clock
// is simulated.
func TestStopKillsAProgramThatIgnoresSIGTERM(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &launcher{command: `trap "" TERM; exec cat`}
		defer l.kill()
		p, err := l.start("-", true)
		if err != nil {
			t.Fatal(err)
		}
		wantEcho := func(when string) {
			t.Helper()
			if _, err := io.WriteString(p.stdin, "hello\n"); err != nil {
				t.Fatalf("%s, the program does not read: %v", when, err)
			}
			if _, err := p.stdout.ReadString('\n'); err != nil {
				t.Fatalf("%s, the program does not respond: %v", when, err)
			}
		}
		wantEcho("at the start") // This also shows that the shell has run the trap command.

		p.stop()
		time.Sleep(killDelay - time.Nanosecond)
		wantEcho("just before the limit")

		time.Sleep(time.Nanosecond)
		synctest.Wait()
		// A program that was not killed exits normally once its input is closed, so the test cannot hang.
		if err := p.stdin.Close(); err != nil {
			t.Fatal(err)
		}
		if err := p.wait(); err != nil {
			t.Fatal(err)
		}
		if status := p.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGKILL {
			t.Errorf("the program ended with %q; want SIGKILL", p.cmd.ProcessState)
		}
	})
}
