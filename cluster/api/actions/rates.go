package actions

import (
	"strings"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// rated names a limiter of this node.
type rated struct{ user, kind string }

// rate returns what kind of call this is, and how many of it the caller may make in a second; 0: any number.
func (c *Call) rate() (kind string, perSecond uint32) {
	switch a, rates := c.Action, c.Identity.Rates; {
	case rates == nil:
	case a.Name == protocol.ActionCreateKey, a.Name == protocol.ActionCreateKeyVersion, a.Name == protocol.ActionGetParametersForImport:
		return "key-making", rates.KeyMaking
	case a.Rows, strings.HasPrefix(a.Name, "Asymmetric"), strings.HasSuffix(a.Name, protocol.ActionExportDataKey), a.Name == protocol.ActionImportKeyMaterial,
		a.Name == protocol.ActionReEncrypt && c.Params.Value(paramSourceAlgorithm) != "":
		return "asymmetric", rates.Asymmetric
	case a.Kind == protocol.KindCrypto:
		return "symmetric", rates.Symmetric
	}
	return "", 0
}

// checkRate applies the caller's rate limits.
func (c *Call) checkRate() *wire.Error {
	if c.Identity.Rates == nil {
		return nil
	}
	if c.Action.Kind == protocol.KindWrite {
		if throttled := c.checkLimit("write", c.Identity.Rates.Writes); throttled != nil {
			return throttled
		}
	}
	return c.checkLimit(c.rate())
}

// checkLimit counts the call against one limit, which allows a burst of one second's calls.
func (c *Call) checkLimit(kind string, perSecond uint32) *wire.Error {
	if perSecond == 0 {
		return nil
	}
	name := rated{c.Identity.UserID, kind}
	limiters := &c.service.limiters
	found, ok := limiters.Load(name)
	if !ok || found.(*rate.Limiter).Burst() != int(perSecond) {
		limiters.CompareAndDelete(name, found)
		c.service.dropIdleLimiters()
		found, _ = limiters.LoadOrStore(name, rate.NewLimiter(rate.Limit(perSecond), int(perSecond)))
	}
	if found.(*rate.Limiter).AllowN(c.service.cfg.Now(), 1) {
		return nil
	}
	return wire.Throttled(string(c.Owner())+" may make "+decimal(int64(perSecond))+" "+kind+" calls a second on a node", time.Second)
}

// dropIdleLimiters keeps those of users that are gone from piling up. One that has been full for a minute is as good as a new one.
func (s *Service) dropIdleLimiters() {
	before := s.cfg.Now().Add(-time.Minute)
	for name, found := range s.limiters.Range {
		if l := found.(*rate.Limiter); l.TokensAt(before) >= float64(l.Burst()) {
			s.limiters.CompareAndDelete(name, found)
		}
	}
}
