package kms

import (
	"context"
	"iter"
	"strconv"

	"meridian/cluster/protocol"
)

// RegionResult is the result of a change in one region of a key.
type RegionResult struct {
	Region string               `json:"region" api:"RegionId"`
	Result protocol.OrderResult `json:"result"` // done, refused or unknown
	State  string               `json:"state,omitempty" api:"KeyState"`
	Reason string               `json:"reason,omitempty"`
}

// Scope says which regions of a key a change of its state reaches.
type Scope string

// The scopes of a change.
const (
	ScopeDefault Scope = ""       // both regions of a paired key, and otherwise the client's region
	ScopeRegion  Scope = "region" // the client's region
	ScopeAll     Scope = "all"    // all regions of the key
)

// StateChange is the result of changing a key's state.
type StateChange struct {
	// Regions has the result of each region, the client's first. It is empty for a change in one region, and if the
	// service has no multi-region keys.
	Regions []RegionResult
	ResponseInfo
}

func (c *Client) changeState(ctx context.Context, action string, p params, scope Scope) (StateChange, error) {
	p.with("Scope", string(scope))
	if scope == ScopeAll {
		return get[StateChange](ctx, c, action, p)
	}
	info, err := c.send(ctx, action, p)
	return StateChange{ResponseInfo: info}, err
}

// EnableKey makes a disabled key usable again.
func (c *Client) EnableKey(ctx context.Context, id string, scope Scope) (StateChange, error) {
	return c.changeState(ctx, protocol.ActionEnableKey, params{"KeyId": id}, scope)
}

// DisableKey makes a key unusable until it is enabled again.
func (c *Client) DisableKey(ctx context.Context, id string, scope Scope) (StateChange, error) {
	return c.changeState(ctx, protocol.ActionDisableKey, params{"KeyId": id}, scope)
}

// ScheduleKeyDeletion makes a key unusable, and deletes it after some days.
func (c *Client) ScheduleKeyDeletion(ctx context.Context, id string, days int, scope Scope) (StateChange, error) {
	p := params{"KeyId": id, "PendingWindowInDays": strconv.Itoa(days)}
	return c.changeState(ctx, protocol.ActionScheduleKeyDeletion, p, scope)
}

// CancelKeyDeletion cancels a scheduled deletion and enables the key.
func (c *Client) CancelKeyDeletion(ctx context.Context, id string, scope Scope) (StateChange, error) {
	return c.changeState(ctx, protocol.ActionCancelKeyDeletion, params{"KeyId": id}, scope)
}

// KeepKeyDisabled cancels a scheduled deletion and leaves the key disabled.
func (c *Client) KeepKeyDisabled(ctx context.Context, id string, scope Scope) (StateChange, error) {
	return c.changeState(ctx, protocol.ActionKeepKeyDisabled, params{"KeyId": id}, scope)
}

// DeleteKeyMaterial deletes a key's imported material in the client's region and, for a paired key, its partner.
func (c *Client) DeleteKeyMaterial(ctx context.Context, id string) (StateChange, error) {
	return c.changeState(ctx, protocol.ActionDeleteKeyMaterial, params{"KeyId": id}, ScopeDefault)
}

// DeletedKey is a soft-deleted key, which can still be restored.
type DeletedKey struct {
	ID          string `json:"key_id" api:"KeyId"`
	Description string `json:"description"`
	Deleted     string `json:"deleted" api:"DeleteDate"`
	Until       string `json:"until" api:"DestroyDate"`
}

// ListDeletedKeys lists the soft-deleted keys in order of id, starting at the id from.
func (c *Client) ListDeletedKeys(ctx context.Context, from string) iter.Seq2[DeletedKey, error] {
	return pages(from, func(from string) ([]DeletedKey, string, error) {
		body, err := get[listBody[DeletedKey]](ctx, c, protocol.ActionListDeletedKeys, params{"From": from})
		return body.Keys, body.Next, err
	})
}

// UndeleteKey restores a soft-deleted key, and returns its state.
func (c *Client) UndeleteKey(ctx context.Context, ref string) (string, ResponseInfo, error) {
	body, info, err := call[struct{ KeyState string }](ctx, c, protocol.ActionUndeleteKey, params{"KeyId": ref})
	return body.KeyState, info, err
}
