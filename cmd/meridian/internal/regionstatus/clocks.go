package regionstatus

import (
	"slices"
	"strings"
	"time"
)

const (
	// shownClockSpread is far more than the seconds that lie between the members' reports.
	shownClockSpread = time.Minute
	// maxClockSpread is the narrowest window in which a node accepts a request's date, that of AWS signatures.
	maxClockSpread = 5 * time.Minute
)

// addClocks lists the members' clocks if they differ. It blames no node, because the majority may be wrong. now is the
// clock of this host, which shows an error that all nodes share. A starting node may report no clock.
func (r *Status) addClocks(members []*member, now time.Time) {
	var clocks []time.Time
	var readings []string
	for _, m := range members {
		if m.Status != nil && !m.Status.Clock.IsZero() {
			clocks = append(clocks, m.Status.Clock)
			readings = append(readings, m.ID+" "+clockText(m.Status.Clock))
		}
	}
	text := "(" + strings.Join(readings, ", ") + "; this command " + clockText(now) + "). " +
		"Compare each with a trusted time, because the majority may be wrong, and fix NTP"
	switch {
	case spread(append(clocks, now)) > maxClockSpread:
		position := len(r.Problems)
		if r.Healthy { // The clocks may be why a node rejects requests.
			position = 0
		}
		problem := Problem{"clocks differ so much that callers can be rejected " + text, runbookClocks}
		r.Problems = slices.Insert(r.Problems, position, problem)
		r.degrade()
	case spread(clocks) > shownClockSpread:
		r.addProblem(runbookClocks, "clocks differ by more than a minute "+text)
	}
}

// spread returns the difference between the earliest and the latest time.
func spread(times []time.Time) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return slices.MaxFunc(times, time.Time.Compare).Sub(slices.MinFunc(times, time.Time.Compare))
}

func clockText(t time.Time) string { return t.UTC().Format(time.RFC3339) }
