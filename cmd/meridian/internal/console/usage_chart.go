package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

const (
	chartDays     = kms.UsageDays + 1 // and today
	chartColours  = 8                 // the classes series-0 to series-7 of the style sheet
	daysPerLabel  = 7
	barWidthShare = 0.72 // of a day's width
)

// usageChart is a chart of a key's calls per day, stacked by user. Its positions are percentages, so that the chart
// fills any width while its text keeps its size.
type usageChart struct {
	Series []chartSeries // the busiest first
	Bars   []chartBar    // oldest first
	Grid   []chartLabel  // at vertical positions
	Dates  []chartLabel  // at horizontal positions
}

// chartSeries is one user, or the sum of those that the response does not name.
type chartSeries struct {
	Name     string
	IsUser   bool
	Class    string
	Calls    int64
	LastUsed string
}

// chartBar is the calls of one series on one day.
type chartBar struct {
	Date                string
	Series              chartSeries
	Calls               int64
	X, Y, Width, Height string
}

type chartLabel struct {
	At   string
	Text string
}

// drawUsage lays out the chart. It has no bars if the key was not used.
func drawUsage(usage *kms.KeyUsage, now time.Time) usageChart {
	var chart usageChart
	byDay := map[string]map[string]int64{} // date, then principal
	byPrincipal := map[string]int64{}
	dayTotals := map[string]int64{}
	for _, day := range usage.Days {
		if byDay[day.Date] == nil {
			byDay[day.Date] = map[string]int64{}
		}
		byDay[day.Date][day.Principal] += day.Calls
		byPrincipal[day.Principal] += day.Calls
		dayTotals[day.Date] += day.Calls
	}
	if len(dayTotals) == 0 {
		return chart
	}
	principals := slices.SortedFunc(maps.Keys(byPrincipal), func(a, b string) int {
		return cmp.Or(cmp.Compare(byPrincipal[b], byPrincipal[a]), cmp.Compare(a, b))
	})
	chart.Series = newSeries(principals, byPrincipal, usage.Callers)
	top := chart.addGrid(slices.Max(slices.Collect(maps.Values(dayTotals))))

	lastDay := now.UTC()
	newest, err := time.Parse(time.DateOnly, slices.Max(slices.Collect(maps.Keys(dayTotals))))
	if err == nil && newest.After(lastDay) { // the region's clock is ahead of this machine's
		lastDay = newest
	}
	for slot := range chartDays {
		daysAgo := chartDays - 1 - slot
		day := lastDay.AddDate(0, 0, -daysAgo)
		middle := (float64(slot) + 0.5) / chartDays
		if daysAgo%daysPerLabel == 0 {
			chart.Dates = append(chart.Dates, chartLabel{At: percent(middle), Text: day.Format("Jan 2")})
		}
		date := day.Format(time.DateOnly)
		var stacked int64
		for i, principal := range principals {
			calls := byDay[date][principal]
			if calls == 0 {
				continue
			}
			stacked += calls
			chart.Bars = append(chart.Bars, chartBar{
				Date:   date,
				Series: chart.Series[i],
				Calls:  calls,
				X:      percent(middle - barWidthShare/chartDays/2),
				Y:      percent(1 - float64(stacked)/top),
				Width:  percent(barWidthShare / chartDays),
				Height: percent(float64(calls) / top),
			})
		}
	}
	return chart
}

// newSeries returns a series for each principal, in the same order.
func newSeries(principals []string, calls map[string]int64, callers []kms.Caller) (all []chartSeries) {
	users := 0
	for _, principal := range principals {
		series := chartSeries{Name: "other users", Class: "series-other", Calls: calls[principal]}
		switch {
		case principal != "":
			series.Name = kms.CallerName(principal)
			series.IsUser = true
			series.Class = "series-" + strconv.Itoa(users%chartColours)
			users++
		case len(principals) == 1:
			series.Name = "all users"
		}
		at := slices.IndexFunc(callers, func(c kms.Caller) bool { return c.Principal == principal })
		if at >= 0 {
			series.LastUsed = callers[at].LastUsedDate
		}
		all = append(all, series)
	}
	return all
}

// addGrid adds at most five lines above zero, at round numbers, and returns the value of the top one.
func (chart *usageChart) addGrid(highest int64) float64 {
	step := gridStep(highest)
	top := (highest + step - 1) / step * step
	for value := int64(0); value <= top; value += step {
		at := percent(1 - float64(value)/float64(top))
		chart.Grid = append(chart.Grid, chartLabel{At: at, Text: shortNumber(value)})
	}
	return float64(top)
}

// gridStep returns the smallest of 1, 2, 5, 10, 20 and so on that reaches highest in five steps.
func gridStep(highest int64) int64 {
	for power := int64(1); ; power *= 10 {
		for _, factor := range []int64{1, 2, 5} {
			if step := factor * power; step >= (highest+4)/5 {
				return step
			}
		}
	}
}

// shortNumber abbreviates a round number, such as 20 000 to "20 k".
func shortNumber(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%g G", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%g M", float64(n)/1e6)
	case n >= 1e3:
		return fmt.Sprintf("%g k", float64(n)/1e3)
	}
	return cliout.FormatNumber(uint64(n))
}

func percent(share float64) string { return strconv.FormatFloat(100*share, 'f', 2, 64) + "%" }
