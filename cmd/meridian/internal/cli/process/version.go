package process

import (
	_ "embed"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
)

//go:embed VERSION
var versionFile string

// Release is the version number of this source tree. The file VERSION is its only source, also for the packages and
// the image.
var Release = strings.TrimSpace(versionFile)

// The linker sets these in the builds of deploy/package, in place of the settings that Go records.
var linkedCommit, linkedDate, linkedModified string

// Build identifies the source from which this binary was built. "go build" records the commit in a checkout, but "go
// run" does so only with -buildvcs=true.
type Build struct {
	Version  string `json:"version"` // Release, plus the commit and ".modified" where they apply
	Commit   string `json:"commit,omitempty"`
	Date     string `json:"commit_date,omitempty"` // the commit's time, in RFC 3339
	Modified bool   `json:"modified"`              // the working tree had uncommitted changes
}

// ThisBuild returns the Build of the running binary.
var ThisBuild = sync.OnceValue(func() Build {
	settings := []debug.BuildSetting{
		{Key: "vcs.revision", Value: linkedCommit},
		{Key: "vcs.time", Value: linkedDate},
		{Key: "vcs.modified", Value: linkedModified},
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = append(settings, info.Settings...)
	}
	return buildFromSettings(settings)
})

// buildFromSettings describes the build from the VCS settings that Go recorded. The version is the release, followed by
// the short commit hash if it is known, and by ".modified" if the source had uncommitted changes.
func buildFromSettings(settings []debug.BuildSetting) Build {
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

// Version returns the version string of the running binary.
func Version() string { return ThisBuild().Version }

// LogValue implements slog.LogValuer.
func (b Build) LogValue() slog.Value {
	return slog.GroupValue(
		slog.String("commit", b.Commit),
		slog.String("commit_date", b.Date),
		slog.Bool("modified", b.Modified),
	)
}
