package actions

import (
	"testing"
	"time"

	"meridian/store/storepb"
)

func TestLimitersDoNotPileUp(t *testing.T) {
	s, now := new(Service), time.Unix(1e9, 0)
	s.cfg.Now = func() time.Time { return now }
	allowed := func(user string) bool {
		c := s.testCall("Encrypt", user)
		c.Identity.UserID, c.Identity.Rates = user, &storepb.Rates{Symmetric: 1}
		return c.checkRate() == nil
	}
	for i := range int64(100) {
		now = now.Add(10 * time.Second)
		if !allowed("steady") || !allowed(Decimal(i)) || allowed("steady") {
			t.Fatalf("round %d: a limiter in use is dropped, or refuses its first call", i)
		}
	}
	kept := 0
	for range s.limiters.Range {
		kept++
	}
	if kept > 10 {
		t.Errorf("%d limiters are kept, and seven users have called in the last minute", kept)
	}
}
