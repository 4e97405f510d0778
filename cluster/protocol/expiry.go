package protocol

import "time"

const (
	// ExpiryNotice is how long ahead an expiry is announced. MeridianExpiryNear uses the same limit.
	ExpiryNotice = 30 * 24 * time.Hour
	// MaxExpiringKeys is the limit of ExpiringKeys.Count.
	MaxExpiringKeys = 1000
)

// ExpiryStatus summarizes the expiring material and access keys in a node's state.
type ExpiryStatus struct {
	Material   ExpiringKeys `json:"material,omitzero"`
	AccessKeys ExpiringKeys `json:"access_keys,omitzero"` // usable ones that were issued for longer than ExpiryNotice
}

// ExpiringKeys summarizes the expiry of imported material or of access keys. It names no key, because the status needs
// no credentials.
type ExpiringKeys struct {
	First time.Time `json:"first"` // the earliest expiry, however distant; zero if no key expires
	Count int       `json:"count"` // the keys that expire within ExpiryNotice, up to MaxExpiringKeys
}

// ManualEnd returns when the certificate expires if the operator must renew it, and otherwise the zero time.
func (c CertificateExpiry) ManualEnd() time.Time {
	if c.Renews {
		return time.Time{}
	}
	return c.End
}
