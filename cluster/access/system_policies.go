package access

import (
	"sync"

	"meridian/cluster/protocol/policycatalog"
	"meridian/store/policy"
)

// compiledSystemPolicies parses each system policy once, on first use. Identities share the result, because they are
// rebuilt after every change to any user.
var compiledSystemPolicies = func() map[string]func() (*policy.Policy, error) {
	all := map[string]func() (*policy.Policy, error){}
	for _, p := range policycatalog.SystemPolicies {
		all[p.Name] = sync.OnceValues(func() (*policy.Policy, error) {
			return policy.Parse(p.Name, p.Default().Document)
		})
	}
	return all
}()
