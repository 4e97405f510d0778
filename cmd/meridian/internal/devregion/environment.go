package devregion

import (
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/process"
)

// ServerEnvironment returns env with the GODEBUG settings of [process.ServerGODEBUG].
func ServerEnvironment(env []string) []string {
	const prefix = "GODEBUG="
	current := ""
	for _, v := range env {
		if strings.HasPrefix(v, prefix) {
			current = v[len(prefix):] // the last one counts
		}
	}
	wanted := process.ServerGODEBUG(current)
	if wanted == current {
		return env
	}
	return append(slices.Clip(env), prefix+wanted)
}
