package actions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// rejectedResultError builds the error for a write that the rules of replication forbid. If the state cannot be read,
// the error only lacks details, because the write is known to have failed.
func (c *Call) rejectedResultError(ctx context.Context, result *storepb.Result, subject WriteSubject) error {
	var rejected error
	err := c.Config().Backend.ReadWith(ctx, node.ReadOptions{}, func(v *store.View) (err error) {
		rejected, err = c.explainRejection(v, result, subject)
		return err
	})
	if err != nil {
		c.Config().Logger.Warn("cannot read the key of a rejected write", slog.String("event", "api.refused_key"),
			slog.String("request_id", c.RequestID), slog.String("error", err.Error()))
		return replicate.NewRejectedError(result.Rejection, c.Config().RegionID, result.Home)
	}
	return rejected
}

// ErrNotPrimary rejects a change that needs the primary region of a key. rejection is from replica.CheckPrimary.
func (c *Call) ErrNotPrimary(v *store.View, id crypto.KeyID, rejection storepb.Rejection) error {
	rejected, err := c.explainRejection(v, &storepb.Result{Rejection: rejection}, WriteSubject{Key: id})
	if err != nil {
		return err
	}
	return rejected
}

// explainRejection says why a write was rejected. It sets HomeRegion only if the same write would mean the same in the
// partner, and be accepted there. err is a failure to read the state.
func (c *Call) explainRejection(v *store.View, result *storepb.Result, subject WriteSubject) (rejected, err error) {
	pair, err := v.Pair()
	if err != nil {
		return nil, err
	}
	k, err := v.Key(subject.Key)
	if errors.Is(err, store.ErrKeyNotFound) { // also for a write that names no key
		k = new(store.Key)
	} else if err != nil {
		return nil, err
	}
	own := c.Config().RegionID
	other := cmp.Or(result.Home, k.Replication.GetPrimaryRegion())
	rejection := result.Rejection
	if rejection == storepb.Rejection_OTHER_PRIMARY && k.Pairing.IsPaired() {
		rejection = storepb.Rejection_OTHER_HOME
	}
	if rejection == storepb.Rejection_HANDOVER && subject.Alias != "" { // the alias may mean another key in the partner
		return new(replicate.HandoverError), nil
	}
	if rejection == storepb.Rejection_HANDOVER ||
		rejection == storepb.Rejection_OTHER_HOME && pair.GetHandover().IsRunning() {
		return replicate.NewHandoverError(pair), nil
	}
	if rejection == storepb.Rejection_OTHER_HOME && c.Action.Name == protocol.ActionUpdateAlias {
		from, err := c.aliasHome(v, subject.Alias)
		switch to := c.keyHome(k); {
		case errors.Is(err, store.ErrAliasNotFound): // in the home, the alias may name a local key
			return c.errAliasNotFound(subject.Alias), nil
		case err != nil:
			return nil, err
		case from != to:
			return &replicate.RejectedError{Text: protocol.ExplainAliasHomes(subject.Alias, from, to)}, nil
		}
	}
	if rejection == storepb.Rejection_OTHER_HOME && c.Action.Name == protocol.ActionCreateAlias {
		switch _, err := v.Alias(subject.Alias); {
		case err == nil: // if the alias names a local key, the home would accept the write and cause a conflict
			return wire.NewError(protocol.CodeAliasAlreadyExists, subject.Alias, own), nil
		case !errors.Is(err, store.ErrAliasNotFound):
			return nil, err
		}
	}
	e := replicate.NewRejectedError(rejection, own, other)
	isTakenOver := pair.GetState() == storepb.Pair_LOST || pair.GetState() == storepb.Pair_RETURNING
	switch {
	case rejection == storepb.Rejection_OTHER_HOME && !pair.HasTakenOver(): // a lost region must get no write
		e.HomeRegion = other
	case rejection == storepb.Rejection_PAIR_SUSPENDED && isTakenOver:
		c.RepeatIn = other
		e.Text = fmt.Sprintf("%s has taken over from %s, which accepts only revocations until it has rejoined: "+
			"make the change in %[1]s. See %[3]s", other, own, protocol.LostRegionPage)
	}
	return e, nil
}

// keyHome returns the region of the pair in which a key is changed.
func (c *Call) keyHome(k *store.Key) string {
	if k.Pairing.IsPaired() {
		return k.Replication.GetPrimaryRegion()
	}
	return c.Config().RegionID
}

// aliasHome is keyHome for the key that an alias names.
func (c *Call) aliasHome(v *store.View, alias string) (string, error) {
	id, err := v.Alias(alias)
	if err != nil {
		return "", err
	}
	k, err := v.Key(id)
	if err != nil {
		return "", err
	}
	return c.keyHome(k), nil
}
