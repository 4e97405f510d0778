package logging

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestRaftLogLinesReachSlog(t *testing.T) {
	var out bytes.Buffer
	l := NewRaftLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo})))
	l.Named("net").With("peer", "n2").Warn("retrying", "servers", hclog.Fmt("%+v", []int{1, 2}))
	// These three must not appear: one is below the handler's level, and two are harmless warnings of Raft.
	l.Debug("hidden")
	l.Warn("found temporary snapshot", "name", "hidden")
	l.Warn("failed to get previous log", "error", "hidden")
	line := out.String()
	for _, want := range []string{"level=WARN", "raft.net: retrying", "peer=n2", `servers="[1 2]"`} {
		if !strings.Contains(line, want) {
			t.Errorf("%q lacks %q", line, want)
		}
	}
	if strings.Contains(line, "hidden") {
		t.Error("a suppressed message was logged")
	}
	if l.IsDebug() || !l.IsInfo() || l.GetLevel() != hclog.Info {
		t.Error("the logger does not report the level of its slog handler")
	}
}
