package actions

import (
	"context"
	"log/slog"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// LocalParam keeps a new key, user or policy from being replicated to a partner.
var LocalParam = ParamSpec{
	Name: "Local", Type: TypeBoolean, Default: "false",
	Note: "Meridian extension: the object is not replicated to a partner, now or later",
}

// IsLocal reports whether the request sets LocalParam.
func (c *Call) IsLocal() bool { return IsTrue(c.Param(LocalParam.Name)) }

// PairingFields documents the fields that WritePairing writes. prefix is the path of the enclosing object.
func PairingFields(prefix string) []ResponseField {
	return []ResponseField{
		{
			Path: prefix + "Pairing.Local", Type: "boolean",
			Note: "only if the object is local or paired; Pairing is Meridian's own",
		},
		{Path: prefix + "Pairing.HomeRegion", Type: "string", Note: "only then: the region that changes a paired object"},
		{Path: prefix + "Pairing.Disabled", Type: "boolean", Note: "only if the object is disabled for the whole pair"},
		{Path: prefix + "Pairing.Moving", Type: "boolean", Note: "only in a description, while a handover pauses changes"},
		{
			Path: prefix + "Pairing.HandedOverTo", Type: "string",
			Note: "only after a write, if the object's home has handed over: the home of the moved objects",
		},
	}
}

// WritePairing writes the object Pairing, if a key, user or policy is local or paired.
func (c *Call) WritePairing(p *storepb.Pairing, home string) {
	if !p.GetLocal() && !p.IsPaired() {
		return
	}
	if p.Local {
		home = ""
	}
	c.Response.Object("Pairing")
	c.Response.Bool("Local", p.Local)
	c.Response.Text("HomeRegion", home)
	if p.IsPaired() && (c.handover.PausesChanges() || c.handover.IsRunning() && home != c.Config().RegionID) {
		c.Response.Bool("Moving", true)
	}
	if storepb.IsRevoked(p.Revocations) {
		c.Response.Bool("Disabled", true)
	}
	if c.NewHome != "" && home == c.Config().RegionID {
		c.Response.Text("HandedOverTo", c.NewHome)
	}
	c.Response.End()
}

// NoteHandover lets WritePairing say that the homes in a view may be about to change.
func (c *Call) NoteHandover(v *store.View) error {
	pair, err := v.Pair()
	c.handover = pair.GetHandover()
	return err
}

// deliver sends the changes of a successful write to the partner. If they do not arrive, it notes that in the response
// and in c.Pending.
func (c *Call) deliver(ctx context.Context) {
	partner, err := c.Config().Replicas.Deliver(ctx, c.forPartner)
	if err != nil { // the write has succeeded, so this must not fail the call
		c.Config().Logger.Warn("cannot deliver a write to the partner", slog.String("event", "api.pair_delivery"),
			slog.String("request_id", c.RequestID), slog.String("error", err.Error()))
		partner = "unknown"
	}
	if partner == "" {
		return
	}
	c.Response.Text("PendingRegion", partner)
	c.Record.AddParam("Pending", partner)
	c.Pending = partner
	if c.revokes {
		c.Pending += protocol.PendingRevocation
	}
	if c.Config().Replicas.AwaitsRejoin(ctx) { // the delivery may just have learned of a takeover
		c.RepeatIn = partner
	}
}
