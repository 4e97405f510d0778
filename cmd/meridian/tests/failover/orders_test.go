//go:build faults

package failover

import (
	"fmt"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
)

// globalChange is a change of a key's state in all its regions.
type globalChange struct {
	action    string
	rejection string        // the error code of Decrypt while the global change is in force, or "" if Decrypt succeeds
	undo      *globalChange // makes the key usable again
}

var (
	globalEnable   = &globalChange{action: "EnableKey"}
	globalUndelete = &globalChange{action: "CancelKeyDeletion"}
	globalDisable  = &globalChange{"DisableKey", protocol.CodeRejectedDisabled, globalEnable}
	globalDelete   = &globalChange{"ScheduleKeyDeletion", protocol.CodeRejectedPendingDeletion, globalUndelete}
)

// changeEverywhere changes a key's state in all regions. For each region that the response reports as done, it
// immediately checks that the change is in force there. It returns an error unless all regions in the response are
// done.
func (p *pair) changeEverywhere(c *client.Client, o *globalChange, k *key) error {
	k.lastChange = o
	if o.rejection == "" {
		k.disabledIn.Clear()
	} else {
		k.mayBeDisabled.Store(true)
	}
	request := params{"KeyId": k.id, "Scope": "all"}
	if o == globalDelete {
		request["PendingWindowInDays"] = "7"
	}
	var response harness.OrderResponse
	if _, err := c.Call(p.T.Context(), o.action, request, &response); err != nil {
		return err
	}
	for _, s := range []*site{p.a, p.b} {
		if response.Result(s.Region) != protocol.OrderDone {
			continue
		}
		if o.rejection != "" {
			k.disabledIn.Store(s, true)
		}
		p.wantChangeInForce(s, k)
	}
	for _, region := range response.Regions.Region {
		if region.Result != string(protocol.OrderDone) {
			return fmt.Errorf("%s in %s: %s: %s", o.action, region.RegionId, region.Result, region.Reason)
		}
	}
	return nil
}

func (p *pair) disable(c *client.Client, k *key) error {
	return p.changeEverywhere(c, globalDisable, k)
}
func (p *pair) enable(c *client.Client, k *key) error { return p.changeEverywhere(c, globalEnable, k) }
func (p *pair) delete(c *client.Client, k *key) error { return p.changeEverywhere(c, globalDelete, k) }

// addDisabledKey returns a new replicated key that is disabled everywhere.
func (p *pair) addDisabledKey() *key {
	p.T.Helper()
	k := p.addReplicatedKey()
	harness.Retry(p.T, "disabling", func() error { return p.disable(p.a.clients[0], k) })
	return k
}

// wantChangeInForce checks that every node of a region obeys the last change to a key's state that was requested for
// all regions. It tolerates nodes that are down.
func (p *pair) wantChangeInForce(s *site, k *key) {
	p.T.Helper()
	for _, c := range s.clients {
		err := k.first.Decrypt(p.T.Context(), c)
		if !isOutage(err) && !k.lastChange.matches(err) {
			p.T.Errorf("after %s of key %s, Decrypt at %s in %s returns: %v",
				k.lastChange.action, k.id, c.Endpoint(), s.ID, err)
		}
	}
}

// waitForChange waits until every running node of a region obeys the last change to a key's state that was requested
// for all regions.
func (p *pair) waitForChange(s *site, k *key) {
	p.T.Helper()
	for _, c := range s.clients[:len(s.Nodes)] {
		harness.Retry(p.T, "waiting for "+k.lastChange.action+" to reach "+c.Endpoint(), func() error {
			if err := k.first.Decrypt(p.T.Context(), c); !k.lastChange.matches(err) {
				return fmt.Errorf("decrypting returns: %v", err)
			}
			return nil
		})
	}
}

// matches reports whether err is what Decrypt should return while this change to the key's state is in force.
func (o *globalChange) matches(err error) bool {
	if o.rejection == "" {
		return err == nil
	}
	return harness.ErrorResponse(err).Code == o.rejection
}
