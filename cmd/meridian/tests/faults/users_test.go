//go:build faults

package faults

import (
	"context"
	"fmt"

	"meridian/cluster/api/client"
)

func ram(action string) op { return op{Action: action, Version: client.RAMVersion} }

// administer retries a write as root on the given nodes until it is acknowledged, and returns the last attempt. The
// second result is false if an earlier attempt had an unknown outcome. The write may then have been applied at a lower
// log index than the last attempt reports.
func (r *run) administer(at []*host, o op, params map[string]string, out *response) (last op, exact bool) {
	r.Helper()
	exact = true
	r.retry(func() error {
		n := at[r.rand.IntN(len(at))]
		c := r.load.caller("root")
		defer c.close()
		last = c.try(context.Background(), n, o, params, out)
		switch {
		case last.Outcome == refused && exact:
			r.Fatalf("%s was refused at %s: %s", o.Action, n.ID, last.Code)
		case last.Outcome == refused:
			// The retry was rejected because an earlier attempt took effect. Make an unrelated write as a barrier:
			// once it is acknowledged, all nodes have applied the earlier attempt too.
			last = c.try(context.Background(), n, op{Action: "EnableKey", Object: r.load.stable},
				map[string]string{"KeyId": r.load.stable}, nil)
		}
		exact = exact && last.Outcome != unknown
		if last.Outcome != done {
			return fmt.Errorf("%s at %s: %s %s %s", o.Action, n.ID, last.Outcome, last.Code, last.Error)
		}
		return nil
	})
	return last, exact
}

// newUser creates a user and a policy with the same name. The policy allows all actions on one key and on all aliases.
func (r *run) newUser(name, key string) *caller {
	r.Helper()
	all := r.region.nodes
	prefix := "acs:kms:" + regionID + ":" + account
	r.administer(all, ram("CreateUser"), map[string]string{"UserName": name}, nil)
	r.administer(all, ram("CreatePolicy"),
		map[string]string{"PolicyName": name, "PolicyDocument": allowing(prefix+":key/"+key, prefix+":alias/*")}, nil)
	r.administer(all, ram("AttachPolicyToUser"), attachment(name), nil)
	var made response
	r.administer(all, ram("CreateAccessKey"), newAccessKey(name), &made)
	return r.signingWith(made.AccessKey.AccessKeyId, made.AccessKey.AccessKeySecret)
}

// signingWith returns a caller that signs with an access key, and whose name is that key's id.
func (r *run) signingWith(id, secret string) *caller {
	r.Helper()
	c := r.load.caller(id)
	r.Cleanup(c.close)
	r.must(c.signAs(id, secret))
	return c
}

// newAccessKey returns the parameters for an expiring access key. A user may have many of those, so
// retries are harmless.
func newAccessKey(user string) map[string]string {
	return map[string]string{"UserName": user, "DurationSeconds": "86400"}
}

func attachment(name string) map[string]string {
	return map[string]string{"UserName": name, "PolicyType": "Custom", "PolicyName": name}
}

func allowing(resource, other string) string {
	return fmt.Sprintf(`{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:*","Resource":[%q,%q]}]}`, resource, other)
}

// keyPolicy returns the parameters of SetKeyPolicy for a statement about one user.
func keyPolicy(key, effect, user string) map[string]string {
	const form = `{"Version":"1","Statement":[{"Effect":%q,"Principal":{"RAM":["acs:ram::%s:user/%s"]},` +
		`"Action":["kms:*"],"Resource":["*"]}]}`
	return map[string]string{"KeyId": key, "Policy": fmt.Sprintf(form, effect, account, user)}
}
