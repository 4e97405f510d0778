package client

import (
	"net/http"
	"strings"

	"meridian/cluster/protocol"
)

// Pending describes a write that has succeeded in a paired region, but has not reached the partner yet. The region
// delivers it as soon as it can, unless RepeatIn is set. The zero value means that nothing is pending.
type Pending struct {
	Region     string // the partner
	Revocation bool   // the write may revoke access, which the partner still grants
	// RepeatIn is the partner if the region awaits a rejoin, as after the partner's takeover. Repeat the write there.
	RepeatIn string
}

// parsePending returns what the headers of a response report as pending.
func parsePending(header http.Header) Pending {
	region, isRevocation := strings.CutSuffix(header.Get(protocol.HeaderPending), protocol.PendingRevocation)
	return Pending{Region: region, Revocation: isRevocation, RepeatIn: header.Get(protocol.HeaderRepeatIn)}
}
