package program

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/remote"
)

// In a migration with --exec, an external program writes the rows. If it is slow to acknowledge a row, that is reported
// once, with the row's number.
func TestExecReportsAStalledProgram(t *testing.T) {
	const rows = 12
	s := newStore(t, rows)
	// The migration runs an external program, which here hangs on its first row until the file "go" exists. The
	// callback OnStall creates that file.
	s.put("bad", `[ "$id" != 000 ] || while [ ! -e go ]; do sleep 0.01; done`)
	cfg := s.config(nil)
	e := cfg.Store.(*Exec)
	var stalls []Stall
	e.stallDelay = 50 * time.Millisecond
	e.OnStall = func(p Stall) {
		stalls = append(stalls, p)
		s.put("go", "")
	}
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts.Moved != rows {
		t.Errorf("Run returned %+v, %v; want Counts.Moved = %v and no error", last, err, rows)
	}
	if len(stalls) != 1 {
		t.Fatalf("got the stalls %+v, want one", stalls)
	}
	stall := stalls[0]
	if stall.Row != 1 || stall.Waited < e.stallDelay {
		t.Errorf("got %+v, want row 1 and a wait of at least %v", stall, e.stallDelay)
	}
	if !strings.Contains(stall.Program, filepath.Join(s.dir, "program")) || !strings.HasSuffix(stall.Program, " write") {
		t.Errorf("the stalled program is %q, want its path followed by write", stall.Program)
	}
	s.check(rows)
}

func TestStallsAreReportedAtMostOncePerInterval(t *testing.T) {
	stalls := make(chan Stall, 10)
	w := &stallWatch{program: "p", delay: time.Millisecond, report: func(p Stall) { stalls <- p }}
	w.waitFor(1)
	if p := <-stalls; p.Row != 1 {
		t.Errorf("reported %+v; want Row = 1", p)
	}
	// A stall at row 2 follows within the interval, so it is not reported.
	w.waitFor(2)
	w.check() // call it directly, instead of waiting for the timer
	w.stop()
	w.check()
	if len(stalls) != 0 {
		t.Errorf("reported %+v within the interval, want no second report", <-stalls)
	}
	// Once the interval has passed, the next stall is reported.
	w.lastReport = time.Now().Add(-remote.WarningInterval)
	w.waitFor(3)
	if p := <-stalls; p.Row != 3 {
		t.Errorf("reported %+v; want Row = 3", p)
	}
	w.stop()
}
