package cluster

import "meridian/cluster/api/protocol"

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
