package process

import "strings"

// schedTrace lowers the CPU cost of a moderately loaded Go server. The runtime reads it only from the environment, so
// every way to start a server has to set it.
//
// The runtime's monitor thread (sysmon) sleeps while the program is idle, and after every wake-up it polls every 20 µs
// for some milliseconds. At a few thousand calls per second it is woken constantly, and it also moves goroutines
// between threads. With schedtrace enabled the monitor never sleeps and polls only every 10 ms. The trace interval is
// the longest possible, 24 days, so the trace line is printed only that often, and at the start on a host that has been
// up for longer. See docs/reference/performance.md.
const schedTrace = "schedtrace=2147483647"

// ServerGODEBUG returns the value of GODEBUG for a server. It keeps the settings in current, including a schedtrace.
func ServerGODEBUG(current string) string {
	switch {
	case current == "":
		return schedTrace
	case strings.Contains(current, "schedtrace="):
		return current
	}
	return current + "," + schedTrace
}
