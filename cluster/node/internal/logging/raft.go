package logging

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// raftSink forwards Raft's log messages to slog. The slog handler alone decides which of them are written.
type raftSink struct{ logger *slog.Logger }

// NewRaftLogger returns a logger for hashicorp/raft that writes to l.
func NewRaftLogger(l *slog.Logger) hclog.Logger {
	level := hclog.Info // only reported to Raft; it filters nothing
	if l.Enabled(context.Background(), slog.LevelDebug) {
		level = hclog.Debug
	}
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{
		Name: "raft", Level: level,
		Exclude: func(hclog.Level, string, ...any) bool { return true }, // hclog itself writes nothing
	})
	logger.RegisterSink(raftSink{l})
	return logger
}

// loweredLevels lowers the level of messages that show no error of this node, such as those about a peer that is down.
// Messages that raftnode.Replica.WatchPeers already covers become DEBUG.
var loweredLevels = map[string]slog.Level{
	"failed to heartbeat to":                    slog.LevelDebug,
	"failed to contact":                         slog.LevelDebug,
	"failed to appendEntries to":                slog.LevelWarn,
	"failed to make requestVote RPC":            slog.LevelWarn,
	"peer has newer term, stopping replication": slog.LevelWarn,
	// Raft warns whenever it lists the snapshots while one is being written.
	"found temporary snapshot": slog.LevelDebug,
	// In a healthy region, the announcement of a commit can overtake its entry.
	"failed to get previous log": slog.LevelDebug,
}

// Accept implements hclog.SinkAdapter.
func (l raftSink) Accept(name string, level hclog.Level, message string, args ...any) {
	slogLevel := slog.Level(4 * (level - hclog.Info)) // slog's levels have the same order, four apart
	if lower, ok := loweredLevels[message]; ok {
		slogLevel = lower
	}
	if l.logger.Enabled(context.Background(), slogLevel) {
		l.logger.Log(context.Background(), slogLevel, name+": "+message, renderArgs(args)...)
	}
}

// renderArgs turns hclog's deferred formats and byte dumps into text.
func renderArgs(args []any) []any {
	out := make([]any, len(args))
	for i, arg := range args {
		switch v := arg.(type) {
		case hclog.Format:
			if format, ok := v[0].(string); ok {
				arg = fmt.Sprintf(format, v[1:]...)
			}
		case hclog.Hex, hclog.Octal, hclog.Binary, hclog.Quote:
			arg = fmt.Sprintf("%v", v)
		}
		out[i] = arg
	}
	return out
}
