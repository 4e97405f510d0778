package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/regionstatus"
	"meridian/cmd/meridian/internal/target"
)

// pairedRegion returns the overview of region a, which reports a ready pair with region b.
func pairedRegion() regionOverview {
	r := trusting("a", "b")
	status := protocol.PairStatus{State: protocol.PairActive, Partner: "b", PartnerState: protocol.PairActive}
	pair := &regionstatus.Pair{PairStatus: status, Ready: true, Compared: true}
	r.Status = regionstatus.Status{State: regionstatus.StateOK, Voters: 1, Pair: pair}
	return r
}

func TestPartnerStateFollowsThePairStatus(t *testing.T) {
	type pair = regionstatus.Pair
	notReady := health{"Not ready", "warn"}
	for name, c := range map[string]struct {
		change func(*pair)
		want   health
	}{
		"ready":             {func(*pair) {}, health{"Ready", "good"}},
		"unreachable":       {func(p *pair) { p.Unreachable = true }, health{"Unreachable", "bad"}},
		"a took over":       {func(p *pair) { p.State = protocol.PairSurvivor }, health{"Declared lost", "bad"}},
		"b took over":       {func(p *pair) { p.State = protocol.PairLost }, notReady},
		"a has no leader":   {func(p *pair) { p.Compared = false }, health{"Unknown", "plain"}},
		"not ready":         {func(p *pair) { p.Ready = false }, notReady},
		"a fault":           {func(p *pair) { p.Mismatch = "the generations differ" }, notReady},
		"b is corrupt":      {func(p *pair) { p.PartnerCorrupt = true }, notReady},
		"keys are unusable": {func(p *pair) { p.UnusableKeys = 1 }, notReady},
	} {
		a := pairedRegion()
		c.change(a.Status.Pair)
		if got := describePartners([]regionOverview{a})[1].Health(); got != c.want {
			t.Errorf("%s: the partner is shown as %v, want %v", name, got, c.want)
		}
	}
}

func TestPairMenuOffersATakeoverOnlyWhereTheStatusDoes(t *testing.T) {
	type pair = regionstatus.Pair
	for name, c := range map[string]struct {
		change func(*pair)
		want   bool
	}{
		"changes are pending":    {func(p *pair) { p.MissingThere.Pending.Keys = 1 }, false},
		"still pairing":          {func(p *pair) { p.Converting = true }, false},
		"a has no leader":        {func(p *pair) { p.Compared = false }, false},
		"no leader, unreachable": {func(p *pair) { p.Compared, p.Unreachable = false, true }, false},
		"a took over":            {func(p *pair) { p.State, p.Unreachable = protocol.PairSurvivor, true }, false},
		"b took over":            {func(p *pair) { p.State = protocol.PairLost }, false},
		"both are corrupt":       {func(p *pair) { p.Corrupt, p.PartnerCorrupt = true, true }, false},
		"b is unreachable":       {func(p *pair) { p.Unreachable = true }, true},
		"b is corrupt":           {func(p *pair) { p.PartnerCorrupt = true }, true},
		"a was restored":         {func(p *pair) { p.State = protocol.PairRestored }, true},
	} {
		p := pairedRegion().Status.Pair
		p.Ready = false
		c.change(p)
		offered := fmt.Sprint(shell{flags: []string{"--region", "a"}, menus: new(int)}.PairMenu(p).Commands)
		if got := strings.Contains(offered, "region takeover"); got != c.want {
			t.Errorf("%s: a takeover is offered: %t, want %t: %s", name, got, c.want, offered)
		}
	}
}

func TestOldReportDoesNotShowThePartnerAsReady(t *testing.T) {
	a := pairedRegion()
	a.Slow = true
	if got := describePartners([]regionOverview{a})[1].Health().Label; got != "Unknown" {
		t.Errorf("the partner is shown as %q, want Unknown", got)
	}
}

// Region a reports a ready pair. The console has also called region b, and a probe of its endpoints has succeeded.
func TestPairStatusDoesNotHideThePartnersOwnFindings(t *testing.T) {
	type region = regionOverview
	problems := []regionstatus.Problem{{Text: "a node is down"}}
	for name, c := range map[string]struct {
		change func(*region)
		want   string
	}{
		"only the probe":  {func(*region) {}, "Ready"},
		"slow":            {func(b *region) { b.Slow = true }, "Slow to respond"},
		"its status":      {func(b *region) { b.Status.Voters = 1 }, "Serving, without a backup"},
		"its pair status": {func(b *region) { b.Status.Pair = pairedRegion().Status.Pair }, "Serving"},
		"a problem":       {func(b *region) { b.Status.Problems = problems }, "Serving, with warnings"},
	} {
		b := trusting("b", "a")
		b.Status.State = regionstatus.StateOK
		c.change(&b)
		if got := describePartners([]region{pairedRegion(), b})[1].Health().Label; got != c.want {
			t.Errorf("%s: the partner is shown as %q, want %q", name, got, c.want)
		}
	}
}

// The console has an access key for region b, whose calls have not yet timed out.
func TestSlowPartnerIsUnreachableIfThePairStatusSaysSo(t *testing.T) {
	a := pairedRegion()
	a.Status.Pair.Unreachable = true
	b := regionOverview{Region: Region{ID: "b"}}
	b.Slow = true
	if got := describePartners([]regionOverview{a, b})[1].Health().Label; got != "Unreachable" {
		t.Errorf("the partner is shown as %q, want Unreachable", got)
	}
}

// The calls to a region that hangs take so long that only some pages get a new report, and the others an earlier one.
func TestPartnerThatHangsStaysUnavailable(t *testing.T) {
	a := pairedRegion()
	a.Status.Pair.Unreachable = true
	b := trusting("b", "a")
	b.Status = regionstatus.Status{State: regionstatus.StateUnavailable, Problems: []regionstatus.Problem{{Text: "down"}}}
	for _, b.Slow = range []bool{false, true} {
		if got := describePartners([]regionOverview{a, b})[1].Health(); got != unavailable {
			t.Errorf("slow: %t: the partner is shown as %v, want %v", b.Slow, got, unavailable)
		}
	}
}

// The page is that of region a, the key's home. Region b is its partner, and c is a third region.
func TestWidestDisableIsOfferedFirstAndUntilItHolds(t *testing.T) {
	const (
		everywhere    = "--everywhere --region a"
		pair          = "--region a"
		here          = "--here --region a"
		everywhereInB = "--everywhere --region b"
		inB           = "--region b"
		enabled       = protocol.StateEnabled
		disabled      = protocol.StateDisabled
		active        = protocol.PairActive
		lost          = protocol.PairLost
	)
	for name, c := range map[string]struct {
		regions, state, order string
		pairing               kms.Pairing
		pairState             protocol.PairState
		want                  []string
	}{
		"paired":                   {"a b", enabled, "", kms.Pairing{}, active, []string{pair, here}},
		"paired, with a replica":   {"a b c", enabled, "", kms.Pairing{}, active, []string{everywhere, pair, here}},
		"the partner lacks it":     {"a c", enabled, "", kms.Pairing{}, active, []string{everywhere, pair, here}},
		"local, with a replica":    {"a c", enabled, "", kms.Pairing{Local: true}, lost, []string{everywhere, here}},
		"disabled here":            {"a b", disabled, "", kms.Pairing{}, active, []string{pair}},
		"disabled in the pair":     {"a b", disabled, "", kms.Pairing{Disabled: true}, active, nil},
		"only the replica serves":  {"a b c", disabled, "", kms.Pairing{Disabled: true}, active, []string{everywhere}},
		"disabled everywhere":      {"a b c", disabled, "disable", kms.Pairing{}, active, nil},
		"returned":                 {"a b", enabled, "", kms.Pairing{}, lost, []string{inB, here}},
		"returned, with a replica": {"a b c", enabled, "", kms.Pairing{}, lost, []string{everywhereInB, inB, here}},
		"returned, and disabled":   {"a b", disabled, "", kms.Pairing{Disabled: true}, lost, []string{inB}},
	} {
		s := shell{flags: []string{"--region", "a"}, menus: new(int), pair: pairedRegion().Status.Pair}
		s.pair.State = c.pairState
		regions := &kms.KeyRegions{Primary: "a", Regions: strings.Fields(c.regions), LastOrder: c.order}
		key := kms.Key{ID: "K", Region: "a", State: c.state, Pairing: &c.pairing, MultiRegion: regions}
		var got []string
		for _, command := range s.KeyMenu(key).Commands {
			if flags, found := strings.CutPrefix(command.Line, "meridian key disable K "); found {
				got = append(got, flags)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the disables have the flags %q, want %q", name, got, c.want)
		}
	}
}

func TestPairHasArrowsInBothDirections(t *testing.T) {
	links := drawRegions(describePartners([]regionOverview{pairedRegion()}), wideLayout).Links
	if len(links) != 1 || !links[0].Mutual {
		t.Errorf("got the links %+v, want one that is mutual", links)
	}
}

// The test's proxy adds a ready pair with region sh to the node's status. The console has no access key for sh.
func TestPartnerWithoutAnAccessKeyIsNoError(t *testing.T) {
	r := startRegion(t)
	const pair = `"pair":{"state":"active","partner":"sh","partner_state":"active"},`
	quoted := strings.NewReplacer(`"`, `\"`).Replace // the status is JSON in a JSON string
	r.edit.Store(strings.NewReplacer(quoted(`"node_id":`), quoted(pair+`"node_id":`)))
	partner := Region{ID: "sh", Err: clierr.UsageError("%w for region sh", target.ErrNoAccessKey)}
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}, partner))
	b.shows(t, "", http.StatusOK, `class="badge good">Ready<`, "according to "+regionID,
		"comes from the pair status of "+regionID, `<p class="muted">To see those, start the console`,
		`data-refresh-seconds="10"`)
	for _, path := range []string{"keys", "key", "users", "user", "audit", "request"} {
		b.shows(t, path+"?region=sh", http.StatusOK, `class="notice plain"> <p><strong>No credentials for this region.`)
	}
}

// Region b responds to a probe, although region a has taken over.
func TestLostPartnerShowsNoServingNodes(t *testing.T) {
	a := pairedRegion()
	a.Status.Pair.State = protocol.PairSurvivor
	b := trusting("b", "a")
	b.Status = regionstatus.Status{State: regionstatus.StateOK, Nodes: []regionstatus.Node{{ID: "b1"}}}
	box := newRegionBox(describePartners([]regionOverview{a, b})[1])
	if len(box.Nodes) > 0 {
		t.Errorf("the lost partner is drawn with the nodes %v, want none", box.Nodes)
	}
}
