package actions

import (
	"cmp"
	"strconv"
	"time"
)

// decimal formats a number for a message.
func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// parseDecimal reads decimal digits and nothing else, up to limit.
func parseDecimal(text string, limit int64) (int64, bool) {
	n, err := strconv.ParseUint(text, 10, 63)
	return int64(n), err == nil && int64(n) <= limit
}

// wholeFault checks a whole number against limits, or against the most that its type holds.
func wholeFault(value string, low, high, most int64) string {
	high = cmp.Or(high, most)
	if n, ok := parseDecimal(value, high); !ok || n < low {
		return "it must be a whole number from " + decimal(low) + " to " + decimal(high)
	}
	return ""
}

const secondsPerDay = 24 * 3600

// maxDurationSeconds keeps a duration far from the end of time.Duration.
const maxDurationSeconds = 100 * 365 * secondsPerDay

// parseDuration reads ^[1-9][0-9]*[dhms]$.
func parseDuration(value string) (time.Duration, bool) {
	if len(value) < 2 || value[0] == '0' {
		return 0, false
	}
	units := map[byte]int64{'d': secondsPerDay, 'h': 3600, 'm': 60, 's': 1}
	unit, known := units[value[len(value)-1]]
	if !known {
		return 0, false
	}
	n, ok := parseDecimal(value[:len(value)-1], maxDurationSeconds/unit)
	return time.Duration(n*unit) * time.Second, ok
}

// durationFault checks a duration against limits in seconds.
func durationFault(value string, low, high int64) string {
	d, ok := parseDuration(value)
	if seconds := int64(d / time.Second); !ok || seconds < low || high > 0 && seconds > high {
		return "it must be a number and d, h, m or s, from " + decimal(low/secondsPerDay) + "d to " + decimal(high/secondsPerDay) + "d"
	}
	return ""
}
