package cluster

import (
	"meridian/cluster/internal/events"
	"meridian/cluster/internal/featurelevel"
	"meridian/cluster/internal/membership"
	"meridian/cluster/internal/peerquery"
	"meridian/store/storepb"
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

// Levels summarizes the feature levels that the region uses and that its members' builds support.
type Levels = featurelevel.Levels

// LevelError rejects a command that needs a higher feature level than the region has. The write was not started.
type LevelError = featurelevel.LevelError

// RaiseTo returns the body of the command that raises the region's feature level.
func RaiseTo(level uint32) *storepb.Command_RaiseFeatureLevel { return featurelevel.RaiseTo(level) }

// Topic names a kind of peer query: a request for data that each node keeps for itself, outside the replicated state.
type Topic = peerquery.Topic

// PeerQueryHandler is a node's handler for the peer queries of one topic. See [Node.HandlePeerQuery].
type PeerQueryHandler = peerquery.Handler

// PeerResponse is one member's response to a peer query. See [Node.QueryPeers].
type PeerResponse = peerquery.Response

// Event is something that happened to the region's data as a whole, such as a restore.
type Event = events.Event

// EventRecorder is implemented by a [Recorder] that also writes audit records for events.
type EventRecorder = events.EventRecorder
