package protocol

import "time"

// Limits on the size of the plaintext that Encrypt accepts, in bytes before Base64 encoding. To encrypt more, use
// GenerateDataKey and encrypt the data locally (envelope encryption).
const (
	// DefaultMaxPlaintextBytes is the 4 KB plaintext limit. It applies unless the setting limits.plaintext changes it.
	DefaultMaxPlaintextBytes = 4096
	// MaxPlaintextBytes is the highest value that limits.plaintext may have, 6 KB.
	MaxPlaintextBytes = 6144
)

// Limits of BatchEncrypt and the other batch actions.
const (
	// MaxBatchItems limits the entries of the parameter Items.
	MaxBatchItems = 1000
	// MaxBatchBytes limits the request's body, which is percent-encoded. It also limits the size of the default
	// encryption contexts, multiplied by the number of items.
	MaxBatchBytes = 1 << 20
)

// Defaults of a region's quotas. The limits section of the server's configuration overrides them.
const (
	// DefaultMaxKeys limits the number of keys in a region.
	DefaultMaxKeys = 10_000
	// DefaultMaxAliases limits the number of aliases in a region.
	DefaultMaxAliases = 20_000
	// DefaultMaxKeyVersions limits the total number of key versions in a region.
	DefaultMaxKeyVersions = 50_000
	// DefaultMaxUsers limits the number of users in a region, as in RAM.
	DefaultMaxUsers = 1000
	// DefaultMaxPolicies limits the number of custom policies in a region, as in RAM.
	DefaultMaxPolicies = 1500
	// DefaultVersionInterval is the minimum age of a key's newest version before CreateKeyVersion may add another.
	DefaultVersionInterval = 7 * 24 * time.Hour
)

// Fixed quotas of a region.
const (
	// MaxImportTokens bounds the region's import tokens, which take a kilobyte each.
	MaxImportTokens = 10_000
	// MaxTrustedRegions bounds the regions that a region trusts.
	MaxTrustedRegions = 32
)

// LimitUsage says how much of one of its limits a region or node uses.
type LimitUsage struct {
	Resource string `json:"resource"`          // in the plural, for people
	Setting  string `json:"setting,omitempty"` // empty for a fixed limit
	Used     uint64 `json:"used"`
	Max      uint64 `json:"max"` // zero for no limit
}

// IsNear reports whether at least 80% of the limit are used.
func (u LimitUsage) IsNear() bool { return u.Max > 0 && u.Used*5 >= u.Max*4 }

// MaxMessageBytes limits a message that a node signs or authenticates, as at AWS.
const MaxMessageBytes = 4096

// Fixed limits on users and policies.
const (
	// MaxAccessKeys limits the access keys of one user that have no expiry.
	MaxAccessKeys = 2
	// MaxExpiringAccessKeys limits the access keys of one user that have an expiry. They do not count toward
	// MaxAccessKeys.
	MaxExpiringAccessKeys = 200
	// MaxAccessKeyDays limits the lifetime of an access key that has an expiry.
	MaxAccessKeyDays = 90
	// MaxUserPolicies limits the custom policies attached to one user. System policies do not count.
	MaxUserPolicies = 10
	// MaxPolicyBytes limits the size of a custom policy's document. Key policies have their own limit.
	MaxPolicyBytes = 6144
	// MaxPolicyDifferences limits the permission differences, and the keys whose key policies await review, that one
	// CheckPolicy response lists.
	MaxPolicyDifferences = 1000
)

// LocalUserSuffix ends the description of a change by ImportUser that grants something to a user who was created in
// this region rather than imported. Exports are not authenticated, so such a change deserves a warning.
const LocalUserSuffix = " TO A USER THAT WAS MADE HERE"

// Defaults of a node's limits on nonces, connections and the memory of requests.
const (
	DefaultNoncesPerKey          = 20_000_000
	DefaultConnections           = 10_000
	DefaultConnectionAge         = 10 * time.Minute
	DefaultRequestMemory         = 96 << 20
	DefaultConnectionsPerAddress = 4096
)
