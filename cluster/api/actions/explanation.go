package actions

import (
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// Explain returns the problem that ExplainRefusal shows for the call's failure, which may be nil. It says more than the
// audit record's problem, but quotes no text that the caller chose freely, because that may be a misplaced secret.
func (c *Call) Explain(failure *wire.Error) string {
	if failure == nil {
		return ""
	}
	switch failure.Code {
	case protocol.CodeRejectedDisabled, protocol.CodeRejectedPendingDeletion, protocol.CodeRejectedPendingImport,
		protocol.CodeRejectedStateModifiedFailed:
		return failure.Message // it quotes nothing from the request
	case protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound:
		names := []string{c.Record.Alias} // the record has only valid names, unlike the message
		for _, use := range c.Record.Keys {
			names = append(names, use.Key.String())
		}
		for _, name := range names {
			if name != "" && strings.Contains(failure.Message, " "+name+" ") {
				return name + " was deleted, or never existed in this region; see meridian audit search --key " + name
			}
		}
	case protocol.CodeForbiddenAccessKey:
		if end := c.Identity.Expires; !end.IsZero() && !c.Config().Now().Before(end) {
			return "the access key expired at " + end.UTC().Format(wire.TimeLayout)
		}
		return "the access key or its user is disabled; see meridian ak list"
	}
	// ParseBlob has validated a ciphertext's region. That of an ARN can be any text.
	if d := failure.Details; d.OwnerRegion != "" && d.Parameter == "CiphertextBlob" {
		return "it belongs to region " + d.OwnerRegion
	}
	return c.Record.Problem
}
