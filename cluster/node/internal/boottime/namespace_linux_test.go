package boottime

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Now and readBootClock must read CLOCK_BOOTTIME, which keeps running while the host is suspended. The test runs itself
// in a time namespace in which only that clock is ahead.
func TestNowIsTheBootClock(t *testing.T) {
	const ahead, childVariable = 3_000_000 * time.Second, "MERIDIAN_TELL_BOOTTIME"
	if os.Getenv(childVariable) != "" {
		fmt.Printf("now %d %d\n", Now(), readBootClock())
		return
	}
	c := exec.Command("unshare", "--time", "--boottime", strconv.Itoa(int(ahead/time.Second)), "--fork",
		os.Args[0], "-test.run", "^TestNowIsTheBootClock$")
	c.Env = append(os.Environ(), childVariable+"=1")
	before := Now()
	out, err := c.CombinedOutput()
	if err != nil {
		t.Skipf("no time namespace here: %v: %s", err, out)
	}
	_, readings, found := strings.Cut(string(out), "now ")
	var mapped, asked time.Duration
	if _, err := fmt.Sscan(readings, &mapped, &asked); err != nil || !found {
		t.Fatalf("cannot parse the child's readings (%v): %s", err, out)
	}
	for _, at := range []time.Duration{mapped, asked} {
		if gain := at - before; gain < ahead || gain > ahead+time.Hour {
			t.Errorf("the clock gained %v, want %v", gain, ahead)
		}
	}
}
