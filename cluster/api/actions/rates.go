package actions

import (
	"strings"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// limiterKey identifies one of this node's rate limiters.
type limiterKey struct{ user, kind string }

// rateClass returns the call's class for rate limiting, and how many such calls the caller may make per second. Zero
// means no limit.
func (c *Call) rateClass() (kind string, perSecond uint32) {
	a := c.Action
	rates := c.Identity.Rates
	switch {
	case rates == nil, a.Single != nil: // a batch is counted by its items
	case a.Name == protocol.ActionCreateKey, a.Name == protocol.ActionCreateKeyVersion,
		strings.HasPrefix(a.Name, protocol.ActionGenerateDataKeyPair),
		a.Name == protocol.ActionGetParametersForImport:
		return "key-making", rates.KeyMaking
	case a.TakesRows, strings.HasPrefix(a.Name, "Asymmetric"), strings.HasSuffix(a.Name, protocol.ActionExportDataKey),
		a.Name == protocol.ActionImportKeyMaterial, a.Name == protocol.ActionDeriveSharedSecret,
		a.Name == protocol.ActionEncapsulate, a.Name == protocol.ActionDecapsulate,
		a.Name == protocol.ActionReEncrypt && c.Params.Value(ParamSourceAlgorithm) != "":
		return "asymmetric", rates.Asymmetric
	case a.Kind == protocol.KindCrypto:
		return "symmetric", rates.Symmetric
	}
	return "", 0
}

// checkRate counts the call against the caller's rate limits, and returns a throttling error if it exceeds one.
func (c *Call) checkRate() *wire.Error {
	if c.Identity.Rates == nil {
		return nil
	}
	if c.Action.Kind == protocol.KindWrite {
		if throttled := c.checkLimit(c.Identity, "write", c.Identity.Rates.Writes); throttled != nil {
			return throttled
		}
	}
	kind, perSecond := c.rateClass()
	return c.checkLimit(c.Identity, kind, perSecond)
}

// CheckExchangeRate counts the exchange of a token as an asymmetric call of the session's user.
func (c *Call) CheckExchangeRate(session *access.Identity) *wire.Error {
	return c.checkLimit(session, "asymmetric", session.Rates.GetAsymmetric())
}

// checkLimit counts the call against one limit, which allows a burst of one second's calls. A perSecond of zero means
// no limit.
func (c *Call) checkLimit(user *access.Identity, kind string, perSecond uint32) *wire.Error {
	if perSecond == 0 {
		return nil
	}
	name := limiterKey{user.UserID, kind}
	limiters := &c.service.limiters
	found, ok := limiters.Load(name)
	if !ok || found.(*rate.Limiter).Burst() != int(perSecond) {
		limiters.CompareAndDelete(name, found)
		c.service.dropIdleLimiters()
		found, _ = limiters.LoadOrStore(name, rate.NewLimiter(rate.Limit(perSecond), int(perSecond)))
	}
	if found.(*rate.Limiter).AllowN(c.Config().Now(), 1) {
		return nil
	}
	return wire.Throttled(
		string(user.Owner)+" is limited to "+Decimal(int64(perSecond))+" "+kind+" calls per second on each node", time.Second,
	)
}

// dropIdleLimiters deletes the limiters that have been full for a minute, which are equivalent to new ones. This keeps
// the limiters of deleted users from accumulating.
func (s *Service) dropIdleLimiters() {
	before := s.cfg.Now().Add(-time.Minute)
	for name, found := range s.limiters.Range {
		if l := found.(*rate.Limiter); l.TokensAt(before) >= float64(l.Burst()) {
			s.limiters.CompareAndDelete(name, found)
		}
	}
}
