package api_test

import (
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storepb"
)

// While one region of a pair hands the management of its keys over to the other, changes to those keys fail. A node
// delays that error response, so that the client does not use up its retries. A retry succeeds only if it is signed
// after the handover has ended. So the node responds one second after that end, and later still if the client's clock
// is behind. It waits at most 7 s in the AWS API, and 2.5 s in Alibaba Cloud's.
func TestPausedChangeIsHeldUntilARetryCanSucceed(t *testing.T) {
	const forever = time.Hour
	for name, tc := range map[string]struct {
		isAWS                  bool
		pause, clientLag, want time.Duration
	}{
		"short pause":         {isAWS: true, pause: 3 * time.Second, want: 4 * time.Second},
		"slow clock":          {isAWS: true, pause: 3 * time.Second, clientLag: 2 * time.Second, want: 6 * time.Second},
		"long pause":          {isAWS: true, pause: forever, want: 7 * time.Second},
		"Alibaba Cloud's API": {pause: forever, want: 2500 * time.Millisecond},
	} {
		s := apitest.NewHarness(t, api.Limits{}).Server
		synctest.Test(t, func(t *testing.T) {
			s.SetCachedPair(&storepb.Pair{Handover: &storepb.Handover{Phase: storepb.Handover_TAKING}})
			finish := func() { s.SetCachedPair(&storepb.Pair{TakenMs: time.Now().Add(-time.Second).UnixMilli()}) }
			defer time.AfterFunc(tc.pause, finish).Stop()
			start := time.Now()
			s.HoldPaused(tc.isAWS, start, start.Add(-tc.clientLag))
			if got := time.Since(start); got < tc.want || got > tc.want+api.HoldPollInterval {
				t.Errorf("%s: held for %v, want %v", name, got, tc.want)
			}
		})
	}
}
