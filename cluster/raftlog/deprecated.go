package raftlog

import "meridian/cluster/api/protocol"

// Position is the former name of [protocol.LogPosition].
//
// Deprecated: Use [protocol.LogPosition].
type Position = protocol.LogPosition
