package settings

import (
	"fmt"
	"net"
	"regexp"

	"meridian/cluster/membership/roster"
)

// Voter is one of the members that form a new region.
type Voter struct {
	ID      string
	Address string // host:port at which the other nodes dial its cluster listener
}

// CheckVoters returns all mistakes in a list of initial voters. node is the id of the node that is configured with the
// list, and must be among the voters. An empty list is valid.
func CheckVoters(node string, voters []Voter) []error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if len(voters) > roster.MaxVoters {
		report("%d voters exceed the maximum of %d", len(voters), roster.MaxVoters)
	}
	ids := map[string]bool{}
	addresses := map[string]bool{}
	for _, v := range voters {
		if !ValidNodeID(v.ID) {
			report("voter %q is not a valid node id", v.ID)
		}
		if _, port, err := net.SplitHostPort(v.Address); err != nil || port == "" || port == "0" {
			report("voter %q: address %q is not host:port", v.ID, v.Address)
		}
		if ids[v.ID] {
			report("voter %q is listed twice", v.ID)
		}
		if addresses[v.Address] {
			report("address %q is listed twice", v.Address)
		}
		ids[v.ID] = true
		addresses[v.Address] = true
	}
	if len(voters) > 0 && !ids[node] {
		report("this node, %q, is not among the voters", node)
	}
	return errs
}

// nodeIDPattern matches 1 to 64 letters, digits, '.', '_' and '-', starting with a letter or digit.
var nodeIDPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// ValidNodeID reports whether id may name a node.
func ValidNodeID(id string) bool { return nodeIDPattern.MatchString(id) }
