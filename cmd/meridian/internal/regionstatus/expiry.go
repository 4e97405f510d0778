package regionstatus

import (
	"fmt"
	"strings"
	"time"

	"meridian/cluster/membership/authority"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

// The warnings of this file take one line for each kind of expiry, and do not change the region's state. A node whose
// API certificate has expired reports by itself that it is not ready.

// addExpiringCertificates reports the CAs, the bridge and the manually renewed certificates that expire soon or have
// expired.
func (r *Status) addExpiringCertificates(members []*member, now time.Time) {
	var apiCA, clusterCA, bridge, firstManual time.Time
	var manual []string
	noteManual := func(name string, end time.Time) {
		if isExpiryNear(end, now) {
			manual = append(manual, name)
			firstManual = authority.Earlier(firstManual, end)
		}
	}
	for _, m := range members {
		if m.Status == nil || m.Status.Certificates == nil {
			continue
		}
		c := m.Status.Certificates
		apiCA = authority.Earlier(apiCA, c.API.CAEnd)
		clusterCA = authority.Earlier(clusterCA, c.Node.CAEnd)
		bridge = authority.Earlier(bridge, c.API.BridgeEnd)
		noteManual(m.ID+" (api)", c.API.ManualEnd())
		noteManual(m.ID+" (cluster)", c.Node.ManualEnd())
	}
	const importCA = "Replace it on a node's host: meridian cluster authority import --for "
	r.addExpiry("the API's CA", apiCA, now, importCA+"api")
	r.addExpiry("the cluster's CA", clusterCA, now, importCA+"nodes")
	r.addExpiry("the bridge for clients that trust only a replaced root CA", bridge, now, target.NewRootAdvice)
	r.addExpiry("a manually renewed certificate", firstManual, now, "Replace the files of "+strings.Join(manual, ", "))
}

// addExpiringKeys reports the imported material and the long-lived access keys that expire soon, according to the
// member with the newest state among those that report them.
func (r *Status) addExpiringKeys(members []*member, now time.Time) {
	var newest *protocol.NodeStatus
	for _, m := range members {
		if m.Status != nil && m.Status.Expiring != nil && (newest == nil || m.Status.Applied > newest.Applied) {
			newest = m.Status
		}
	}
	if newest == nil {
		return
	}
	if keys := newest.Expiring.Material; keys.Count > 0 {
		r.addExpiry("the imported material of "+firstOfText(keys.Count, "key"), keys.First, now,
			"Import the same material again with a later --expires: meridian key import")
	}
	if keys := newest.Expiring.AccessKeys; keys.Count > 0 {
		r.addExpiry(firstOfText(keys.Count, "access key"), keys.First, now,
			"Find it with meridian ak list, give its application a new one, and delete it")
	}
}

// addExpiry reports that subject expires at end, if that is near.
func (r *Status) addExpiry(subject string, end, now time.Time, advice string) {
	if !isExpiryNear(end, now) {
		return
	}
	verb := "expires"
	if end.Before(now) {
		verb = "expired"
	}
	r.addProblem(runbookExpiry, fmt.Sprintf("%s %s on %s. %s. See docs/runbooks/%s.md",
		subject, verb, cliout.FormatTime(end), advice, runbookExpiry))
}

func isExpiryNear(end, now time.Time) bool {
	return !end.IsZero() && end.Sub(now) <= protocol.ExpiryNotice
}

// firstOfText names the first of a number of expiring keys.
func firstOfText(count int, noun string) string {
	number := cliout.FormatNumber(uint64(count))
	switch count {
	case 1:
		return "1 " + noun
	case protocol.MaxExpiringKeys:
		number = "at least " + number
	}
	return "the first of " + number + " " + noun + "s"
}
