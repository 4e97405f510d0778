package node

import (
	"meridian/cluster/node/internal/events"
	"meridian/cluster/node/internal/membership"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/protocol"
)

// Membership offers the operations that inspect and change the region's members: View, Invite, Assign, TransferLeader,
// Revoke, Renew and ImportCA. They work on any node. See [Node.Membership].
type Membership = membership.Membership

// MembershipView is the desired and the actual membership at one index, with the status that each member has reported.
type MembershipView = membership.View

// CertificateResponse is a member's response to a request to check or renew its certificates.
type CertificateResponse = membership.CertificateResponse

// CAImport describes the import of a CA.
type CAImport = membership.CAImport

// ErrRevokesItself means that a node was asked to revoke its own id. The caller must ask another node.
var ErrRevokesItself = membership.ErrRevokesItself

// Event is something that happened to the region's data as a whole, such as a restore.
type Event = events.Event

// EventRecorder is implemented by a [Recorder] that also writes audit records for events.
type EventRecorder = events.EventRecorder

// IsHealthy reports whether a member counts as healthy. The status is nil for a member that did not respond.
func IsHealthy(s *protocol.NodeStatus) bool { return peers.UnhealthyReason(s) == "" }
