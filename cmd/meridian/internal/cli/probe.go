package cli

import (
	"maps"

	"meridian/cluster/api/protocol"
)

// Probe returns a session for lookups that the command can do without, because the subject may be missing or hidden
// from the caller. They fail with the usual errors, but the audit log does not record them as Forbidden. The session
// shares the client of s.
func (s *Session) Probe() *Session {
	probe := *s
	probe.probes = true
	return &probe
}

// markProbe returns the parameters to send for an action. It does not modify params.
func (s *Session) markProbe(action string, params map[string]string) map[string]string {
	if !s.probes || !protocol.AcceptsProbe(action) {
		return params
	}
	marked := map[string]string{protocol.ParamProbe: "true"}
	maps.Copy(marked, params)
	return marked
}
