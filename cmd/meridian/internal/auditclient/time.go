package auditclient

import (
	"strconv"
	"strings"
	"time"
)

// ParseTime parses a duration before now (90m, 30d) or an absolute time. A time without a zone is in UTC, like the
// audit records. ok is false if text is malformed or outside the years 1970 to 9999.
func ParseTime(text string, now time.Time) (t time.Time, ok bool) {
	days, daysErr := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16)
	if daysErr == nil && strings.HasSuffix(text, "d") {
		t = now.UTC().AddDate(0, 0, -int(days))
	} else if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		t = now.Add(-ago)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			t = at
		}
	}
	return t, t.Unix() >= 0 && t.UTC().Year() <= 9999
}
