package replicas

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// proposeAndRecord proposes a command of SyncKeys. It adds the command's keys and versions to the request's audit
// record, and writes a further record for each kind of global change that the command has applied.
func proposeAndRecord(
	ctx context.Context, c *actions.Call, command *storepb.Command, propose replicate.ProposeFunc,
) (*storepb.Result, error) {
	sync := command.GetSyncReplicas()
	if sync == nil {
		return proposeForPair(ctx, c, command, propose)
	}
	c.Record.AddParam(actions.ParamFrom, sync.From)
	for _, v := range sync.Versions {
		c.Record.AddKeyVersion(crypto.KeyID(v.KeyId), crypto.VersionID(v.VersionId))
	}
	for _, share := range sync.Keys {
		c.Record.AddKeyBytes(share.KeyId)
	}
	orders, err := readNewOrders(ctx, c, sync.Keys)
	if err != nil {
		return nil, err
	}
	// The request's record names the global changes too, because the outcome of the command may stay unknown.
	var named []string
	for i, action := range orders {
		if action != "" {
			named = append(named, crypto.KeyID(sync.Keys[i].KeyId).String()+":"+action)
		}
	}
	c.Record.AddParam("Orders", strings.Join(named, ","))
	result, err := propose(ctx, command)
	if err != nil {
		return nil, err
	}
	applied := map[string][]audit.KeyUse{}
	for i, synced := range result.Synced {
		if action := orders[i]; action != "" && synced.Accepted {
			applied[action] = append(applied[action], audit.KeyUse{Key: crypto.KeyID(sync.Keys[i].KeyId)})
		}
	}
	for _, action := range slices.Sorted(maps.Keys(applied)) {
		if err := c.Config().Audit.RecordOrder(action, c.Record.Who, sync.From, applied[action]); err != nil {
			return nil, err
		}
	}
	return result, nil
}

// readNewOrders returns the result of orderAction for each share.
func readNewOrders(ctx context.Context, c *actions.Call, shares []*storepb.KeyShare) ([]string, error) {
	orders := make([]string, len(shares))
	err := c.Read(ctx, func(v *store.View) error {
		for i, share := range shares {
			if share.Order == nil {
				continue
			}
			var last *storepb.Order
			switch k, err := v.Key(crypto.KeyID(share.KeyId)); {
			case err == nil:
				last = k.Replication.GetOrder()
			case !errors.Is(err, store.ErrKeyNotFound):
				return err
			}
			orders[i] = orderAction(share.Order, last)
		}
		return nil
	})
	return orders, err
}

// orderAction returns the API action that has the effect of a global change after the last one, or "" if the global
// change is not new.
func orderAction(order, last *storepb.Order) string {
	switch {
	case !replica.IsLater(order, last):
		return ""
	case order.Kind == storepb.Order_DELETE:
		return protocol.ActionScheduleKeyDeletion
	case order.Kind == storepb.Order_DISABLE && last.GetKind() == storepb.Order_DELETE:
		return protocol.ActionKeepKeyDisabled
	case order.Kind == storepb.Order_DISABLE:
		return protocol.ActionDisableKey
	case last.GetKind() == storepb.Order_DELETE:
		return protocol.ActionCancelKeyDeletion
	}
	return protocol.ActionEnableKey
}

// proposeForPair is proposeAndRecord for a command that a request of the partner causes.
func proposeForPair(
	ctx context.Context, c *actions.Call, command *storepb.Command, propose replicate.ProposeFunc,
) (*storepb.Result, error) {
	from := c.Identity.Link
	c.Record.AddParam(actions.ParamFrom, from)
	if change := command.GetChangePair(); change != nil {
		c.Record.AddParam("State", string(replicate.StateName(change.State)))
	}
	if record := command.GetRecordPartner(); record != nil {
		c.Record.AddParam("Endpoints", strings.Join(record.Facts.GetEndpoints(), ","))
	}
	sync := command.GetSyncPair()
	for _, v := range sync.GetReplicas().GetVersions() {
		c.Record.AddKeyVersion(crypto.KeyID(v.KeyId), crypto.VersionID(v.VersionId))
	}
	changes := sync.GetRequest().GetChanges()
	var others []string
	for _, change := range changes {
		if change.Item.Kind == storepb.PairItem_KEY {
			c.Record.AddKeyBytes(change.Item.Name)
		} else {
			others = append(others, describeChange(change))
		}
	}
	c.Record.AddParam("Changes", strings.Join(others, ","))
	result, err := propose(ctx, command)
	if err != nil {
		return nil, err
	}
	var revoked []audit.KeyUse
	for i, synced := range result.Synced {
		if item := changes[i].Item; synced.Revoked && item.Kind == storepb.PairItem_KEY {
			revoked = append(revoked, audit.KeyUse{Key: crypto.KeyID(item.Name)})
		}
	}
	if len(revoked) > 0 {
		err = c.Config().Audit.RecordOrder(protocol.ActionDisableKey, c.Record.Who, from, revoked)
	}
	return result, err
}

// describeChange names a changed user, access key or policy for the audit log, as in user/app:disabled.
func describeChange(change *storepb.PairChange) string {
	text := strings.ToLower(change.Item.Kind.String()) + "/" + cmp.Or(change.User.GetName(), string(change.Item.Name))
	switch {
	case change.Deleted:
		return text + ":deleted"
	case storepb.IsRevoked(change.Revocations):
		return text + ":disabled"
	}
	return text
}
