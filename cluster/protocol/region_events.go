package protocol

// Events that affect a region's data as a whole. They appear as action names in the audit log, but no request can
// name them.
const (
	EventRestore  = "RestoreBackup"
	EventRecover  = "RecoverRegion"
	EventRollback = "DetectRollback"
)
