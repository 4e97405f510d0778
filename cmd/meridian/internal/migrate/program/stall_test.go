package program

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/remote"
)

// Somebody is told of a program that does not answer, once, with the row that it was given.
func TestExecSilent(t *testing.T) {
	const rows = 12
	s := newStore(t, rows)
	s.put("bad", `[ "$id" != 000 ] || while [ ! -e go ]; do sleep 0.01; done`)
	cfg := s.config(nil)
	e := cfg.Store.(*Exec)
	var told []Stall
	e.stallDelay = 50 * time.Millisecond
	e.OnStall = func(p Stall) {
		told = append(told, p)
		s.put("go", "")
	}
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts.Moved != rows {
		t.Errorf("Run returned %+v, %v; want Counts.Moved = %v and no error", last, err, rows)
	}
	if len(told) != 1 || told[0].Row != 1 || !strings.Contains(told[0].Program, filepath.Join(s.folder, "program")) || !strings.HasSuffix(told[0].Program, " write") || told[0].Waited < e.stallDelay {
		t.Errorf("told %+v; want len(told) = 1, told[0].Row = 1, told[0].Program to contain filepath.Join(s.folder, "+
			`"program") and to end with " write" and told[0].Waited >= %v`, told, e.stallDelay)
	}
	s.check(rows)
}

// A program that answers in time is not told of, one that does not is told of once a minute at the most.
func TestAnswerWatch(t *testing.T) {
	told := make(chan Stall, 10)
	w := &stallWatch{program: "p", delay: time.Millisecond, report: func(p Stall) { told <- p }}
	w.waitFor(1)
	if p := <-told; p.Row != 1 {
		t.Errorf("told %+v; want Row = 1", p)
	}
	w.waitFor(2)
	w.check() // as the timer does
	w.stop()
	w.check()
	if len(told) != 0 {
		t.Errorf("told %+v again", <-told)
	}
	w.lastReport = time.Now().Add(-remote.WarningInterval)
	w.waitFor(3)
	if p := <-told; p.Row != 3 {
		t.Errorf("told %+v; want Row = 3", p)
	}
	w.stop()
}
