//go:build faults

package failover

import (
	"fmt"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/tests/harness"
)

// order is a change of a key's state in all its regions.
type order struct {
	action    string
	rejection string // the error code of Decrypt while the global change is in force, or "" if Decrypt succeeds
	undo      *order // makes the key usable again
}

var (
	enableOrder   = &order{action: "EnableKey"}
	undeleteOrder = &order{action: "CancelKeyDeletion"}
	disableOrder  = &order{"DisableKey", protocol.CodeRejectedDisabled, enableOrder}
	deleteOrder   = &order{"ScheduleKeyDeletion", protocol.CodeRejectedPendingDeletion, undeleteOrder}
)

// give makes a global change, and checks each region that is reported done at once. It returns an error unless all
// listed regions are done.
func (p *pair) give(c *client.Client, o *order, k *key) error {
	k.lastOrder = o
	if o.rejection == "" {
		k.disabledIn.Clear()
	} else {
		k.mayBeDisabled.Store(true)
	}
	request := params{"KeyId": k.id, "Scope": "all"}
	if o == deleteOrder {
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
		p.wantOrderInForce(s, k)
	}
	for _, region := range response.Regions.Region {
		if region.Result != string(protocol.OrderDone) {
			return fmt.Errorf("%s in %s: %s: %s", o.action, region.RegionId, region.Result, region.Reason)
		}
	}
	return nil
}

func (p *pair) disable(c *client.Client, k *key) error { return p.give(c, disableOrder, k) }
func (p *pair) enable(c *client.Client, k *key) error  { return p.give(c, enableOrder, k) }
func (p *pair) delete(c *client.Client, k *key) error  { return p.give(c, deleteOrder, k) }

// addDisabledKey returns a new replicated key that is disabled everywhere.
func (p *pair) addDisabledKey() *key {
	p.T.Helper()
	k := p.addReplicatedKey()
	p.retry("disabling", func() error { return p.disable(p.a.clients[0], k) })
	return k
}

// wantOrderInForce checks that every node of a region obeys a key's last global change. Nodes may be down.
func (p *pair) wantOrderInForce(s *site, k *key) {
	p.T.Helper()
	for _, c := range s.clients {
		err := k.first.open(p.T.Context(), c)
		if !isOutage(err) && !k.lastOrder.explains(err) {
			p.T.Errorf("after %s of key %s, Decrypt at %s in %s returns: %v",
				k.lastOrder.action, k.id, c.Endpoint(), s.ID, err)
		}
	}
}

// waitForOrder waits until every running node of a region obeys a key's last global change.
func (p *pair) waitForOrder(s *site, k *key) {
	p.T.Helper()
	for _, c := range s.clients[:len(s.Nodes)] {
		p.retry("waiting for "+k.lastOrder.action+" to reach "+c.Endpoint(), func() error {
			if err := k.first.open(p.T.Context(), c); !k.lastOrder.explains(err) {
				return fmt.Errorf("decrypting returns: %v", err)
			}
			return nil
		})
	}
}

// explains reports whether err is the result that Decrypt has while the global change is in force.
func (o *order) explains(err error) bool {
	if o.rejection == "" {
		return err == nil
	}
	return errorCode(err) == o.rejection
}
