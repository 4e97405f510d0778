package regionstatus

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"meridian/cluster/protocol"
)

// valuesByNode holds the values of one setting, by the ids of the nodes that report it.
type valuesByNode map[string]string

// addDifferingSettings warns of each setting for which members report different values. It does not change the region's
// state, because operators wait for a passing check while they change a setting on one node after another.
func (r *Status) addDifferingSettings(members []*member) {
	settings := map[string]valuesByNode{}
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for name, value := range m.Status.Settings {
			if settings[name] == nil {
				settings[name] = valuesByNode{}
			}
			settings[name][m.ID] = value
		}
	}
	r.dropNodeNames(settings[protocol.SettingNames])
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if groups := settings[name].groups(); len(groups) > 1 {
			r.addProblem(runbookSettings, fmt.Sprintf(
				"%s differs between the nodes: %s. Make it the same on every host, and reload or restart the changed nodes",
				name, strings.Join(groups, " versus ")))
		}
	}
}

// groups returns each distinct value with its nodes, as in "off (a, b)".
func (values valuesByNode) groups() (groups []string) {
	nodes := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(values)) {
		nodes[values[id]] = append(nodes[values[id]], id)
	}
	for _, value := range slices.Sorted(maps.Keys(nodes)) {
		groups = append(groups, cmp.Or(value, "unset")+inParentheses(strings.Join(nodes[value], ", ")))
	}
	return groups
}

// dropNodeNames removes the names that stand for single nodes from the values of listen.names. These are the nodes'
// addresses and, if every node lists a name that no other does, all such names.
func (r *Status) dropNodeNames(lists valuesByNode) {
	isAddress := map[string]bool{"localhost": true}
	for _, n := range r.Nodes {
		for _, address := range []string{n.Address, strings.TrimPrefix(n.Endpoint, "https://")} {
			host, _, _ := net.SplitHostPort(address) // empty if the address is unknown
			isAddress[strings.ToLower(host)] = true
		}
	}
	listings := map[string]int{}
	for _, list := range lists {
		for name := range strings.FieldsSeq(list) {
			listings[name]++
		}
	}
	isUnique := func(name string) bool { return listings[name] == 1 && !isAddress[name] }
	allHaveUnique := true
	for _, list := range lists {
		allHaveUnique = allHaveUnique && slices.ContainsFunc(strings.Fields(list), isUnique)
	}
	isNodeName := func(name string) bool { return isAddress[name] || allHaveUnique && isUnique(name) }
	for id, list := range lists {
		lists[id] = strings.Join(slices.DeleteFunc(strings.Fields(list), isNodeName), " ")
	}
}
