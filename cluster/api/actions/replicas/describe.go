package replicas

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

// comparisonFields documents the fields that writeComparison writes.
func comparisonFields(prefix string) []actions.ResponseField {
	other := prefix + "Replicas.Replica[]."
	return slices.Concat([]actions.ResponseField{
		{Path: prefix + "KeyId", Type: "string"},
		{Path: prefix + "KeyState", Type: "string", Note: "in this region"},
		{Path: prefix + "Versions", Type: "integer", Note: "in this region"},
	}, actions.MultiRegionFields(prefix), actions.PairingFields(prefix), []actions.ResponseField{
		{Path: other + "RegionId", Type: "string", Note: "each other region of the key"},
		{Path: other + "KeyState", Type: "string", Note: "empty if the region lacks the key or did not respond"},
		{Path: other + "PrimaryRegion", Type: "string", Note: "the region that it follows"},
		{Path: other + "Versions", Type: "integer"},
		{Path: other + "Problem", Type: "string", Note: "empty, unreachable, refused, other_primary, lacks_key, " +
			"lacks_version, extra_version, alias_conflict, unusable or local_fault"},
		{Path: other + "Reason", Type: "string", Note: "describes the problem"},
		{Path: other + "Ahead", Type: "boolean", Note: "only if the region has a change of the key that this one lacks"},
		{Path: other + "AliasConflicts.AliasName[]", Type: "string", Note: "the aliases that name other keys there"},
	})
}

func writeComparison(c *actions.Call, k replicate.Comparison) {
	c.Response.Text("KeyId", k.Key.ID.String())
	c.Response.Text("KeyState", c.KeyState(k.Key).String())
	c.Response.Number("Versions", int64(k.Key.Versions))
	c.WriteMultiRegion(k.Key)
	c.WritePairing(k.Key.Pairing, k.Key.Replication.GetPrimaryRegion())
	actions.WriteList(c, "Replicas", "Replica", k.Outcomes, func(o replicate.Outcome) {
		problem, reason := o.Problem()
		c.Response.Text("RegionId", o.Region)
		c.Response.Text("KeyState", actions.ReportedState(o.Report))
		c.Response.Text("PrimaryRegion", o.Report.GetPrimaryRegion())
		c.Response.Number("Versions", int64(o.Report.GetVersions()))
		c.Response.Text("Problem", string(problem))
		c.Response.Text("Reason", reason)
		if o.IsAhead() {
			c.Response.Bool("Ahead", true)
		}
		c.WriteStrings("AliasConflicts", "AliasName", o.Report.GetAliasConflicts())
	})
}

var describeKeyReplicasAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDescribeKeyReplicas,
	Summary: "Asks the other regions of a key for its condition there. It waits for them for up to five " +
		"seconds.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam},
	ResponseFields: comparisonFields(""),
	Errors:         actions.AliasOrKeyErrors,
	Handle:         handleDescribeKeyReplicas,
}

func handleDescribeKeyReplicas(ctx context.Context, c *actions.Call) error {
	var id crypto.KeyID
	err := c.ReadKey(ctx, func(_ *store.View, k *store.Key) error {
		id = k.ID
		return nil
	})
	if err != nil {
		return err
	}
	comparisons, err := c.Config().Replicas.Compare(ctx, []crypto.KeyID{id}, true)
	switch {
	case err != nil:
		return err
	case len(comparisons) == 0:
		return c.ErrKeyNotFound(id.String())
	}
	writeComparison(c, comparisons[0])
	return nil
}

var listReplicatedKeysAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionListReplicatedKeys,
	Summary: "Lists the keys that have ever been replicated, " + actions.Decimal(replicate.MaxKeysPerRequest) +
		" at a time, in the order of their last change. A key that changes during the listing appears again. " +
		"Keys that the caller may not describe are left out.",
	Params: []actions.ParamSpec{
		{Name: "Marker", Max: 64, Note: "from the previous response"},
		{
			Name: "Live", Type: actions.TypeBoolean, Default: "false",
			Note: "ask the other regions too, to fill in Replicas",
		},
		{
			Name: "SkipPaired", Type: actions.TypeBoolean, Default: "false",
			Note: "leave out the paired keys that have no third region and are not pending deletion",
		},
	},
	ResponseFields: append(comparisonFields("Keys.Key[]."),
		actions.ResponseField{Path: "Marker", Type: "string", Note: "empty after the last page"}),
	Errors: []string{protocol.CodeInvalidParameter},
	Handle: handleListReplicatedKeys,
}

func handleListReplicatedKeys(ctx context.Context, c *actions.Call) error {
	after, ok := parseMarker(c.Param("Marker"))
	if !ok {
		return wire.Invalid("Marker", "it must come from the previous response")
	}
	var ids []crypto.KeyID
	var marker string
	err := c.Read(ctx, func(v *store.View) (err error) {
		ids, marker, err = readReplicatedPage(c, v, after)
		return err
	})
	if err != nil {
		return err
	}
	comparisons, err := c.Config().Replicas.Compare(ctx, ids, actions.IsTrue(c.Param("Live")))
	if err != nil {
		return err
	}
	actions.WriteList(c, "Keys", "Key", comparisons, func(k replicate.Comparison) { writeComparison(c, k) })
	c.Response.Text("Marker", marker)
	return nil
}

// maxSkippedKeys bounds the keys that one request with SkipPaired examines.
const maxSkippedKeys = 4096

// readReplicatedPage returns the keys of a page of ListReplicatedKeys, and its marker.
func readReplicatedPage(
	c *actions.Call, v *store.View, after store.ChangeCursor,
) (ids []crypto.KeyID, marker string, _ error) {
	skipsPaired := actions.IsTrue(c.Param("SkipPaired"))
	limit := replicate.MaxKeysPerRequest
	if skipsPaired {
		limit = maxSkippedKeys
	}
	page, err := v.ReplicatedKeys(after, limit)
	examined := 0 // without the skipped keys, which are cheap
	for i := 0; i < len(page) && err == nil; i++ {
		entry := page[i]
		var isSkipped, isAllowed bool
		if skipsPaired {
			isSkipped, err = v.IsOnlyPaired(entry.Key)
		}
		if err == nil && !isSkipped {
			examined++
			isAllowed, err = c.IsAllowedOnKey(v, describeKeyPermission, entry.Key)
			isAllowed = isAllowed || c.IsOperatorRead() // a takeover must name every key that it has not finished
		}
		if isAllowed {
			ids = append(ids, entry.Key)
		}
		if examined == replicate.MaxKeysPerRequest || i+1 == limit {
			return ids, fmt.Sprint(entry.Index, "/", entry.Key), err
		}
	}
	return ids, "", err
}

const describeKeyPermission = "kms:DescribeKey"

func parseMarker(text string) (cursor store.ChangeCursor, ok bool) {
	index, key, _ := strings.Cut(text, "/")
	var err error
	cursor.Index, err = strconv.ParseUint(index, 10, 63)
	cursor.Key, ok = crypto.ParseKeyID(key)
	if text == "" {
		return store.ChangeCursor{}, true
	}
	return cursor, ok && err == nil
}
