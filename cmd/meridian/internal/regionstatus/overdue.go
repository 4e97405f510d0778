package regionstatus

import (
	"fmt"
	"strconv"

	"meridian/cluster/protocol"
)

// addOverdueKeys reports the keys whose scheduled operation is late. That does not change the region's state, because
// callers are not affected. leader may be nil.
func (r *Status) addOverdueKeys(leader *member) {
	if leader == nil || leader.Status.Leading == nil || leader.Status.Leading.OverdueKeys == 0 {
		return
	}
	var keys string
	switch n := leader.Status.Leading.OverdueKeys; {
	case n == 1:
		keys = "1 key"
	case n < protocol.MaxOverdueKeys:
		keys = strconv.Itoa(n) + " keys"
	default:
		keys = "at least " + strconv.Itoa(n) + " keys"
	}
	r.addProblem(runbookOverdueKeys, fmt.Sprintf(
		"the scheduled rotation, expiry or deletion of %s is more than %.0f minutes late. If that number does not "+
			"fall, check the log of %s, the leader", keys, protocol.OverdueAfter.Minutes(), leader.ID))
}
