//go:build faults && upgrade

package faults

import (
	"context"
	"strings"
)

// newcomer is the first user of an upgraded region.
const newcomer = "newcomer"

// createUser creates the user whose permissions checkCiphertexts checks from then on.
func (u *upgrade) createUser() {
	root := u.load.caller("other-key")
	defer root.close()
	u.otherKey = u.load.mustCreateKey(root)
	u.user = u.newUser(newcomer, u.load.stable)
}

// promiseKey creates a key whose policy allows the user "newcomer", who does not exist yet. The first release stores
// key policies without enforcing them.
func (u *upgrade) promiseKey() string {
	c := u.load.caller("promise")
	defer c.close()
	key := u.load.mustCreateKey(c)
	u.administer(u.region.nodes, op{Action: "SetKeyPolicy", Object: key}, keyPolicy(key, "Allow", newcomer), nil)
	return key
}

// activatePolicy checks the key of promiseKey. The user must be denied that key until the operator activates its policy
// with "policy check".
func (u *upgrade) activatePolicy(promised string) {
	checkPolicies := func(want string, flags ...string) {
		output, err := meridian(u.environment(u.region.nodes[0]), append([]string{"policy", "check", "--judge", "--all"}, flags...)...)
		if err != nil || !strings.Contains(output, newcomer+" gains ") || !strings.Contains(output, want) {
			u.Errorf("policy check: %s, %v; want what %s gains, and %q", output, err, newcomer, want)
		}
	}
	checkPolicies("nothing was changed")
	u.encryptEverywhere(u.user, "a key whose old policy is inactive", promised, "Forbidden.NoPermission")
	checkPolicies("1 key policy activated", "--yes", "--reason", "upgraded")
	u.encryptEverywhere(u.user, "a key whose policy was activated", promised, "")
}

// encryptEverywhere has a user call Encrypt on every node, and expects an error code, or success if code is empty.
func (u *upgrade) encryptEverywhere(user *caller, what, key, code string) {
	params := map[string]string{"KeyId": key, "Plaintext": plaintext}
	for _, n := range u.region.nodes {
		o := user.try(context.Background(), n, op{Action: "Encrypt", Object: key}, params, nil)
		if o.Code != code || code == "" && o.Outcome != done {
			u.Errorf("a user's Encrypt with %s at %s: %s %s %s, want code %q", what, n.ID, o.Outcome, o.Code, o.Error, code)
		}
	}
}
