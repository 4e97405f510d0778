package members

import "meridian/cluster/api/protocol"

// Member is the former name of [protocol.Peer].
//
// Deprecated: Use [protocol.Peer].
type Member = protocol.Peer

// Stray is the former name of [protocol.DuplicateNode].
//
// Deprecated: Use [protocol.DuplicateNode].
type Stray = protocol.DuplicateNode
