package backup

import (
	"testing"
	"time"
)

func TestDateWarningAllowsFiveMinutes(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for ahead, want := range map[time.Duration]bool{
		-time.Hour:                       false,
		5 * time.Minute:                  false,
		5*time.Minute + time.Millisecond: true,
	} {
		m := Manifest{Origin: Origin{Time: now.Add(ahead)}}
		if warning := m.DateWarning(now); (warning != "") != want {
			t.Errorf("%v ahead: got %q; want a warning: %v", ahead, warning, want)
		}
	}
}
