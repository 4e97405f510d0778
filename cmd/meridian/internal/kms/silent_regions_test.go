package kms

import (
	"errors"
	"testing"

	"meridian/cluster/api/client"
)

func TestOnlySilenceIsRememberedUntilItIsForgotten(t *testing.T) {
	c := &Client{Silent: new(SilentRegions)}
	denied := &client.Error{Status: 403}
	ask := func(region string, response, want error) {
		t.Helper()
		if got := c.Silent.Ask(region, func() error { return response }); !errors.Is(got, want) {
			t.Errorf("region %s: got %v, want %v", region, got, want)
		}
	}
	ask("west", denied, denied)
	ask("west", client.ErrUnreachable, client.ErrUnreachable)
	ask("west", nil, client.ErrUnreachable)
	ask("north", nil, nil)
	c.ForgetSilence()
	ask("west", nil, nil)
}

// Each wait for a silent home would delay the changes, and so the revocations, of the set's other keys.
func TestKeysOfASetWaitForASilentHomeOnce(t *testing.T) {
	for response, wantsMoreCalls := range map[string]bool{hangUp: false, refused: true} {
		p := newScriptedPair(t, map[string]string{"west DescribeKey": response})
		p.Silent = new(SilentRegions)
		var calls []int
		for _, id := range []string{"first", "second"} {
			k := Key{ID: id, Pairing: &Pairing{Home: "west"}}
			if err := p.WithOwnHome().TurnToHome(t.Context(), &k); err == nil {
				t.Errorf("%s: the %s key was described", response, id)
			}
			p.mu.Lock()
			calls = append(calls, len(p.calls))
			p.mu.Unlock()
		}
		if hasMoreCalls := calls[1] > calls[0]; hasMoreCalls != wantsMoreCalls {
			t.Errorf("%s: got the calls %q, want one for the second key: %t", response, p.calls, wantsMoreCalls)
		}
	}
}
