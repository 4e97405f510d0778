package cli

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
)

// The user names a region, but the endpoint is down when the command checks which region it serves. Once the endpoint
// is back, calls must still fail if it serves another region.
func TestRegionThatWasDownAtTheStartIsCheckedLater(t *testing.T) {
	var isUp, isChanged atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isUp.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		isChanged.CompareAndSwap(false, r.Header.Get("X-Acs-Action") == protocol.ActionDisableKey)
		w.Header().Set("X-Meridian-Region", "staging")
		fmt.Fprint(w, `{"RequestId":"1"}`)
	}))
	defer node.Close()
	for named, want := range map[string]error{"east": kms.ErrWrongRegion, "staging": nil} {
		isUp.Store(false)
		isChanged.Store(false)
		s := sessionAt(t, node.URL)
		s.Named = &kms.NamedRegion{ID: named}
		if err := s.checkNamedRegion(t.Context()); err != nil {
			t.Fatal(err)
		}
		isUp.Store(true)
		for _, action := range []string{protocol.ActionEncrypt, protocol.ActionDisableKey} {
			if _, err := s.CallRaw(t.Context(), action, nil, nil); !errors.Is(err, want) {
				t.Errorf("%s for %s: got %v, want %v", action, named, err, want)
			}
		}
		if isChanged.Load() != (want == nil) {
			t.Errorf("a write for %s has reached staging: %t", named, isChanged.Load())
		}
	}
}
