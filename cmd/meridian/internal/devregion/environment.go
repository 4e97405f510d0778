package devregion

import (
	"slices"
	"strings"
)

// ServerEnvironment returns env with a GODEBUG setting that lowers the CPU cost of a moderately loaded Go server. An
// env that already sets schedtrace is returned unchanged.
//
// The runtime's monitor thread (sysmon) sleeps while the program is idle, and after every wake-up it polls every 20 µs
// for some milliseconds. At a few thousand calls per second it is woken constantly, and it also moves goroutines
// between threads. With schedtrace enabled the monitor never sleeps and polls only every 10 ms. The trace interval is
// the longest possible, 24 days, so the trace line is printed only that often, and at the start on a host that has been
// up for longer. See docs/reference/performance.md.
func ServerEnvironment(env []string) []string {
	const name = "GODEBUG="
	settings := ""
	for _, v := range env {
		if strings.HasPrefix(v, name) {
			settings = v // the last one counts
		}
	}
	if strings.Contains(settings, "schedtrace=") {
		return env
	}
	if settings == "" || settings == name {
		settings = name + schedTraceSetting
	} else {
		settings += "," + schedTraceSetting
	}
	return append(slices.Clip(env), settings)
}

// schedTraceSetting must match the value in deploy/systemd.
const schedTraceSetting = "schedtrace=2147483647"
