package aws

import (
	"time"

	"meridian/cluster/api/internal/wire"
)

// recentUse is the maximum age of a use that GetKeyLastUsage reports although a later one may be known elsewhere.
const recentUse = time.Hour

// respondLastUsage writes a key's last use in this region. Programs delete keys whose KeyLastUsage is empty or old, so
// the call fails instead if a later use could be known elsewhere.
func respondLastUsage(x *Exchange, native object, out *wire.Response) {
	k := x.call.LastKey()
	last := x.nativeTime(native, "LastUsedDate")
	earliestStart := k.Created
	switch {
	case x.call.Config().Now().Sub(last) <= recentUse:
	case k.Replication != nil: // it stays set after the other regions have left
		x.reject(errUnsupported(x.name+" of this key", "this region knows no use of it in the last hour, but another "+
			"region may have used it; run meridian key describe in each of its regions"))
	case len(x.nativeEntries(native, "SilentNodes", "NodeId")) > 0:
		x.reject(wire.Unavailable("a node that may have used the key has not responded; see meridian status", time.Second))
	case last.IsZero() && native.text("NeverUsed") != "true":
		// Counts were lost, perhaps in the second of the key's creation. Equal dates would mean "never used".
		earliestStart = k.Created.Add(time.Second)
	}
	out.Text(fieldKeyID, k.ID.String())
	writeTime(out, "KeyCreationDate", k.Created)
	out.Number("TrackingStartDate", max(earliestStart.Unix(), x.nativeTime(native, "KnownSince").Unix()))
	out.Object("KeyLastUsage")
	writeTime(out, "Timestamp", last)
	out.End()
}
