package regionstatus

import "meridian/cluster/protocol"

// Problem is one thing that is wrong with a region. In JSON it is only its text.
type Problem struct {
	Text    string  // the cause, with advice
	Runbook Runbook // empty if the problem is in the query and not in the region
}

// MarshalText returns the problem's text.
func (p Problem) MarshalText() ([]byte, error) { return []byte(p.Text), nil }

func (r *Status) addProblem(runbook Runbook, text string) {
	r.Problems = append(r.Problems, Problem{Text: text, Runbook: runbook})
}

// Runbook is the name of a file in docs/runbooks, without its extension.
type Runbook string

// The runbooks of the problems that this package reports.
const (
	runbookAliasConflict  Runbook = "alias-conflict"
	runbookAudit          Runbook = "audit-trail"
	runbookBackups        Runbook = "backups-fail"
	runbookCalledKey      Runbook = "deleted-key-called"
	runbookCertificate    Runbook = "certificate-ends"
	runbookClocks         Runbook = "clocks-disagree"
	runbookDiskFailing    Runbook = "disk-failing"
	runbookCorrupt        Runbook = "state-corrupt"
	runbookDiskLow        Runbook = "disk-low"
	runbookExpiry         Runbook = "expiry-near"
	runbookExtraVersion   Runbook = "primary-lacks-version"
	runbookForeignNode    Runbook = "foreign-node"
	runbookIssuerKeys     Runbook = "issuer-keys"
	runbookKeyOnHost      Runbook = "key-left-on-host"
	runbookLinkLost       Runbook = "link-lost"
	runbookNearLimit      Runbook = "limit-near"
	runbookNoLeader       Runbook = "no-leader"
	runbookNoLease        Runbook = "no-lease"
	runbookNodeBehind     Runbook = "node-behind"
	runbookNodeCopied     Runbook = "node-copied"
	runbookNodeDown       Runbook = "node-down"
	runbookNodeKey        Runbook = "node-key-failing"
	runbookNodeRemoved    Runbook = "node-removed"
	runbookNodeSealed     Runbook = "node-sealed"
	runbookNotAdmitted    Runbook = "node-not-let-in"
	runbookNotReady       Runbook = "node-not-ready"
	runbookOldDisk        Runbook = "old-disk"
	runbookOneFaultAway   Runbook = "one-fault-away"
	runbookHandoverStuck  Runbook = "handover-stuck"
	runbookOtherPrimary   Runbook = "primary-region-differs"
	runbookOverdueKeys    Runbook = "keys-overdue"
	runbookPairIncomplete Runbook = "pair-incomplete"
	runbookPairSplit      Runbook = "pair-split"
	runbookPartnerDown    Runbook = "partner-unreachable"
	runbookRebuilding     Runbook = "state-seeding"
	runbookRegionDown     Runbook = "region-refuses"
	runbookReplica        Runbook = "replica-incomplete"
	runbookRootSecrets    Runbook = "root-secrets-differ"
	runbookSettings       Runbook = "settings-differ"
	runbookSlowRotation   Runbook = "keyring-rotation-slow"
	runbookStorageFault   Runbook = "storage-fault"
	runbookThrottled      Runbook = "callers-throttled"
	runbookMisdirected    Runbook = "changes-misdirected"
	runbookUnchecked      Runbook = "region-unchecked"
	runbookUnreachable    Runbook = "replica-unreachable"
	runbookUnsafeTrust    Runbook = "unsafe-trust"
	runbookVersionPending Runbook = "version-pending"
	runbookWritesStalled  Runbook = "writes-stalled"
)

// notServingRunbook returns the runbook for a reason why a node does not serve.
func notServingRunbook(reason string) Runbook {
	switch reason {
	case reasonDown:
		return runbookNodeDown
	case reasonRebuilding:
		return runbookRebuilding
	case protocol.NotReadyWaiting, protocol.NotReadyUnreachable:
		return runbookNotAdmitted
	case protocol.NotReadyOldDisk:
		return runbookOldDisk
	case protocol.NotReadyFatalError:
		return runbookStorageFault
	case protocol.NotReadyRemoved:
		return runbookNodeRemoved
	case protocol.NotReadyNoLease:
		return runbookNoLease
	case protocol.NotReadyBehind:
		return runbookNodeBehind
	case protocol.NotReadySealed:
		return runbookNodeSealed
	}
	return runbookNotReady
}

func duplicateRunbook(duplicate protocol.DuplicateNode) Runbook {
	switch {
	case duplicate.Copy:
		return runbookNodeCopied
	case duplicate.Foreign:
		return runbookForeignNode
	}
	return runbookNotAdmitted
}

func replicaRunbook(kind protocol.ReplicaProblem) Runbook {
	switch kind {
	case protocol.ReplicaUnreachable:
		return runbookUnreachable
	case protocol.ReplicaOtherPrimary:
		return runbookOtherPrimary
	case protocol.ReplicaExtraVersion:
		return runbookExtraVersion
	case protocol.ReplicaAliasConflict:
		return runbookAliasConflict
	}
	return runbookReplica
}
