package cluster

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/api/protocol"
	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// CertificateStatus is the former name of [protocol.CertificateStatus].
//
// Deprecated: Use [protocol.CertificateStatus].
type CertificateStatus = protocol.CertificateStatus

// CertificateEnd is the former name of [protocol.CertificateEnd].
//
// Deprecated: Use [protocol.CertificateEnd].
type CertificateEnd = protocol.CertificateEnd

// MemberStatus is the former name of [protocol.MemberStatus].
//
// Deprecated: Use [protocol.MemberStatus].
type MemberStatus = protocol.MemberStatus

// RefusesStarting is the former name of [protocol.RefusesStarting].
//
// Deprecated: Use [protocol.RefusesStarting].
const RefusesStarting = protocol.RefusesStarting

// RefusesStopping is the former name of [protocol.RefusesStopping].
//
// Deprecated: Use [protocol.RefusesStopping].
const RefusesStopping = protocol.RefusesStopping

// RefusesFault is the former name of [protocol.RefusesFault].
//
// Deprecated: Use [protocol.RefusesFault].
const RefusesFault = protocol.RefusesFault

// RefusesRemoved is the former name of [protocol.RefusesRemoved].
//
// Deprecated: Use [protocol.RefusesRemoved].
const RefusesRemoved = protocol.RefusesRemoved

// RefusesNoLease is the former name of [protocol.RefusesNoLease].
//
// Deprecated: Use [protocol.RefusesNoLease].
const RefusesNoLease = protocol.RefusesNoLease

// RefusesBehind is the former name of [protocol.RefusesBehind].
//
// Deprecated: Use [protocol.RefusesBehind].
const RefusesBehind = protocol.RefusesBehind

// RefusesNoRegion is the former name of [protocol.RefusesNoRegion].
//
// Deprecated: Use [protocol.RefusesNoRegion].
const RefusesNoRegion = protocol.RefusesNoRegion

// RefusesSealed is the former name of [protocol.RefusesSealed].
//
// Deprecated: Use [protocol.RefusesSealed].
const RefusesSealed = protocol.RefusesSealed

// RefusesAPI is the former name of [protocol.RefusesAPI].
//
// Deprecated: Use [protocol.RefusesAPI].
const RefusesAPI = protocol.RefusesAPI

// RefusesWaiting is the former name of [protocol.RefusesWaiting].
//
// Deprecated: Use [protocol.RefusesWaiting].
const RefusesWaiting = protocol.RefusesWaiting

// RefusesOldDisk is the former name of [protocol.RefusesOldDisk].
//
// Deprecated: Use [protocol.RefusesOldDisk].
const RefusesOldDisk = protocol.RefusesOldDisk

// RefusesUnreachable is the former name of [protocol.RefusesUnreachable].
//
// Deprecated: Use [protocol.RefusesUnreachable].
const RefusesUnreachable = protocol.RefusesUnreachable

// Status is the former name of [protocol.NodeStatus].
//
// Deprecated: Use [protocol.NodeStatus].
type Status = protocol.NodeStatus

// LeadingStatus is the former name of [protocol.LeadingStatus].
//
// Deprecated: Use [protocol.LeadingStatus].
type LeadingStatus = protocol.LeadingStatus

// DiskStatus is the former name of [protocol.DiskStatus].
//
// Deprecated: Use [protocol.DiskStatus].
type DiskStatus = protocol.DiskStatus

// NewVersion is the former name of [keys.NewVersion].
//
// Deprecated: Use [keys.NewVersion].
type NewVersion = keys.NewVersion

// AddVersion is the former name of [keys.AddVersion].
//
// Deprecated: Use [keys.AddVersion].
func AddVersion(k *store.Key, v NewVersion) *storepb.Command { return keys.AddVersion(k, v) }

// SwitchPrimary is the former name of [keys.SwitchPrimary].
//
// Deprecated: Use [keys.SwitchPrimary].
func SwitchPrimary(place crypto.Binding) *storepb.Command { return keys.SwitchPrimary(place) }

// Ticket is the result of [Freshness.Admit].
//
// Deprecated: No function of this package takes or returns a Ticket.
type Ticket struct {
	// Index is the index that the view must have reached.
	Index uint64
}

// Freshness was the node's internal strategy for keeping reads up to date.
//
// Deprecated: No function of this package takes or returns a Freshness. Use [ReadOptions].
type Freshness interface {
	// Admit is called before the view is opened. again is true if Check has rejected the previous attempt.
	Admit(ctx context.Context, again bool) (Ticket, error)
	// Check is called after the read with the index of its view. It returns ErrStale if the read must be repeated.
	Check(t Ticket, viewIndex uint64) error
}

// ErrStale is the error of [Freshness.Check] for a view that is too old.
//
// Deprecated: No function of this package returns it. A read that stays outdated fails with [ErrUnavailable].
var ErrStale = errors.New("cluster: the view is too old")

// checkDeprecatedFields rejects values of deprecated settings that the node can no longer honour.
func checkDeprecatedFields(c *Config) error {
	const cacheSize = 10_000
	if c.Ciphers != 0 && c.Ciphers != cacheSize {
		return fmt.Errorf("the cache of key versions has a fixed size of %d: leave Config.Ciphers unset", cacheSize)
	}
	return nil
}
