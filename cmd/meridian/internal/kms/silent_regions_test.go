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
