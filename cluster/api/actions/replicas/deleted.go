package replicas

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
)

var listRemainingCopiesAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionListRemainingCopies,
	Summary: "Lists the keys that are deleted or destroyed in this region, but of which a linked region still has a " +
		"copy. One call asks about " + actions.Decimal(replicate.MaxDeletedKeysPerPage) + " keys. A copy from which " +
		"this region was removed is left out.",
	Params: []actions.ParamSpec{regionParam, {Name: "Marker", Max: 36, Note: "from the previous response"}},
	ResponseFields: []actions.ResponseField{
		{Path: "Keys.Key[].KeyId", Type: "string"},
		{Path: "Keys.Key[].KeyState", Type: "string", Note: "of the copy"},
		{Path: "Keys.Key[].PrimaryRegion", Type: "string", Note: "the region that the copy follows"},
		{Path: "Marker", Type: "string", Note: "empty after the last page"},
	},
	Errors: []string{protocol.CodeInvalidParameter, protocol.CodeRejectedReplication},
	Handle: handleListRemainingCopies,
}

func handleListRemainingCopies(ctx context.Context, c *actions.Call) error {
	from, ok := crypto.ParseKeyID(c.Param("Marker"))
	if !ok && c.Param("Marker") != "" {
		return wire.Invalid("Marker", "it must come from the previous response")
	}
	copies, next, err := c.Config().Replicas.RemainingCopies(ctx, c.Param("Region"), from)
	if err != nil {
		return err
	}
	actions.WriteList(c, "Keys", "Key", copies, func(k replicate.RemainingCopy) {
		c.Response.Text("KeyId", k.Key.String())
		c.Response.Text("KeyState", actions.ReportedState(k.Report))
		c.Response.Text("PrimaryRegion", k.Report.PrimaryRegion)
	})
	marker := ""
	if next != nil {
		marker = next.String()
	}
	c.Response.Text("Marker", marker)
	return nil
}
