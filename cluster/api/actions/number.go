package actions

import (
	"cmp"
	"strconv"
	"time"
)

// Decimal formats a number for a message.
func Decimal(n int64) string { return strconv.FormatInt(n, 10) }

// parseDecimal parses a number that consists only of decimal digits and does not exceed limit.
func parseDecimal(text string, limit int64) (int64, bool) {
	n, err := strconv.ParseUint(text, 10, 63)
	return int64(n), err == nil && int64(n) <= limit
}

// IntegerProblem returns why value is not an integer from low to high, or "". If high is 0, typeMax is the upper bound.
func IntegerProblem(value string, low, high, typeMax int64) string {
	high = cmp.Or(high, typeMax)
	if n, ok := parseDecimal(value, high); !ok || n < low {
		return "it must be an integer from " + Decimal(low) + " to " + Decimal(high)
	}
	return ""
}

// SecondsPerDay converts days to the unit of a duration parameter's bounds.
const SecondsPerDay = 24 * 3600

// maxDurationSeconds keeps a duration far from overflowing time.Duration.
const maxDurationSeconds = 100 * 365 * SecondsPerDay

// ParseDuration parses a duration of the form ^[1-9][0-9]*[dhms]$. It reports false for any other text, and for more
// than 100 years.
func ParseDuration(value string) (time.Duration, bool) {
	if len(value) < 2 || value[0] == '0' {
		return 0, false
	}
	units := map[byte]int64{'d': SecondsPerDay, 'h': 3600, 'm': 60, 's': 1}
	unit, known := units[value[len(value)-1]]
	if !known {
		return 0, false
	}
	n, ok := parseDecimal(value[:len(value)-1], maxDurationSeconds/unit)
	return time.Duration(n*unit) * time.Second, ok
}

// durationProblem returns why value is not a duration from low to high seconds, or "".
func durationProblem(value string, low, high int64) string {
	d, ok := ParseDuration(value)
	if seconds := int64(d / time.Second); !ok || seconds < low || high > 0 && seconds > high {
		return "it must be a number followed by d, h, m or s, from " + Decimal(low/SecondsPerDay) + "d to " +
			Decimal(high/SecondsPerDay) + "d"
	}
	return ""
}
