package cli

import (
	"log/slog"
	"runtime/debug"
	"sync"
)

// Release is the version that the source stands for.
const Release = "0.1.0"

// Build is the source that this binary was built from, as far as Go recorded
// it: 'go build' does in a checkout, 'go run' with -buildvcs=true alone.
type Build struct {
	Version  string `json:"version"` // the release, and what sets this build apart
	Commit   string `json:"commit,omitempty"`
	Date     string `json:"commit_date,omitempty"` // of the commit, RFC 3339
	Modified bool   `json:"modified"`              // the source was not that of the commit
}

// ThisBuild is the build that runs.
var ThisBuild = sync.OnceValue(func() Build {
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return buildOf(settings)
})

func buildOf(settings []debug.BuildSetting) Build {
	b := Build{Version: Release}
	for _, s := range settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Date = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	if b.Commit != "" {
		b.Version += "+" + b.Commit[:min(len(b.Commit), 12)]
	}
	if b.Modified {
		b.Version += ".modified"
	}
	return b
}

// Version names the build in one word.
func Version() string { return ThisBuild().Version }

// LogValue implements slog.LogValuer.
func (b Build) LogValue() slog.Value {
	return slog.GroupValue(slog.String("commit", b.Commit), slog.String("commit_date", b.Date), slog.Bool("modified", b.Modified))
}
