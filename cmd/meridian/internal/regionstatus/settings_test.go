package regionstatus

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// Status warns if nodes report different values for a setting, and ignores nodes that do not report it. Each case gives
// the settings of three nodes, named "a", "b" and "c".
//
// The host names in the setting listen.names may differ in two ways without a warning. A node may list its own
// addresses. It may also list a name that no other node has, provided that every node has such a unique name.
func TestStatusNamesSettingsThatDiffer(t *testing.T) {
	type settings = map[string]string
	on := settings{"audit.trail": "on"}
	off := settings{"audit.trail": "off"}
	names := func(lists ...string) (all []settings) {
		for _, list := range lists {
			all = append(all, settings{protocol.SettingNames: list})
		}
		return all
	}
	for name, tc := range map[string]struct {
		reports []settings
		want    string // part of the only warning; empty for none
	}{
		"equal":                {[]settings{on, on, on}, ""},
		"different":            {[]settings{on, off, on}, "audit.trail differs between the nodes: off (b) versus on (a, c)."},
		"not reported":         {[]settings{on, nil, {"later": "1"}}, ""},
		"beside an older node": {[]settings{nil, on, off}, "off (c) versus on (b)."},
		"a missing name":       {names("kms", "kms", ""), "unset (c) versus kms (a, b)."},
		"an extra name":        {names("a.node", "b.node kms", "c.node"), "unset (a, c) versus kms (b)."},
		"addresses as names":   {names("a.node kms", "a.node b.api kms", "kms localhost"), ""},
		"a name for each node": {names("kms one", "kms two", "kms three"), ""},
		"only its own name":    {names("kms one", "kms two", "three"), "unset (c) versus kms (a, b)."},
	} {
		t.Run(name, func(t *testing.T) {
			all := pairedMembers("leader")
			for i, m := range all {
				all[i].Address = m.ID + ".node:9411"
				m.Status.Endpoint = "https://" + m.ID + ".api:9410"
				m.Status.Settings = tc.reports[i]
			}
			view := statusFromFollower(all)
			if view.State != StateOK {
				t.Errorf("the state is %s, want ok", view.State)
			}
			if tc.want == "" && len(view.Problems) > 0 {
				t.Errorf("got the warnings %q, want none", view.Problems)
			}
			if !strings.Contains(view.WorstProblem(), tc.want) {
				t.Errorf("got the warnings %q, want one with %q", view.Problems, tc.want)
			}
		})
	}
}
