package backup

import "meridian/cluster/api/protocol"

// Status is the former name of [protocol.BackupStatus].
//
// Deprecated: Use [protocol.BackupStatus].
type Status = protocol.BackupStatus

// Made is the former name of [protocol.BackupInfo].
//
// Deprecated: Use [protocol.BackupInfo].
type Made = protocol.BackupInfo
