package ram

import (
	"cmp"
	"context"
	"slices"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// Limits of DescribeUsers.
const (
	maxDescribedUsers  = 100
	maxShownAccessKeys = 10
)

var describeUsersAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDescribeUsers,
	Summary: "Lists users like ListUsers, and includes each user's policies, access keys and their last use.",
	Params: []actions.ParamSpec{
		markerParam, {Name: "MaxItems", Type: actions.TypeInteger, Default: "25", Min: 1, Max: maxDescribedUsers},
	},
	ResponseFields: slices.Concat(
		nestFields("Users.User[]", userFields,
			actions.ResponseField{
				Path: "Policies.Policy[].PolicyName", Type: "string", Note: "requires ram:ListPoliciesForUser",
			},
			actions.ResponseField{Path: "Policies.Policy[].PolicyType", Type: "string"},
		),
		nestFields("Users.User[].AccessKeys.AccessKey[]", accessKeyFields,
			actions.ResponseField{
				Path: "LastUsedDate", Type: "string", Note: "timestamp, or empty; requires ram:GetAccessKeyLastUsed",
			},
			actions.ResponseField{
				Path: "KnownSince", Type: "string", Note: "as in GetAccessKeyLastUsed; empty without that permission",
			},
		),
		nestFields("Users.User[]", nil,
			actions.ResponseField{
				Path: "AccessKeyCount",
				Type: "integer",
				Note: "of all unexpired access keys. AccessKeys lists at most " + actions.Decimal(maxShownAccessKeys) +
					": the permanent ones, then the newest. Both require ram:ListAccessKeys",
			},
			actions.ResponseField{
				Path: "TrustedSubjects.Subject[]", Type: "string", Note: "of the active trusts, with their claims; requires ram:ListAccessKeys",
			},
			actions.WithheldField,
		),
		markerFields,
		[]actions.ResponseField{{
			Path: "SilentNodes.NodeId[]",
			Type: "string",
			Note: "nodes that did not respond, or whose build is too old; they may know of a later use",
		}},
	),
	Handle: handleDescribeUsers,
}

// describedUser is a user with the parts that the caller may see.
type describedUser struct {
	*storepb.User
	policies       []*storepb.Attachment
	accessKeys     []*storepb.AccessKey
	accessKeyCount int
	subjects       []string
	showsLastUse   bool
	withheld       actions.Withheld
}

// accessKeyUses holds the merged reports of the nodes on the last use of some access keys.
type accessKeyUses struct {
	last        map[string]time.Time // by access key id
	since       time.Time
	unreachable []string
}

func handleDescribeUsers(ctx context.Context, c *actions.Call) error {
	var users []describedUser
	read := scanHandler(func(c *actions.Call, v *store.View) error {
		records, err := v.Users(c.Param(paramMarker), maxItems(c)+1)
		users = nil
		for _, u := range records {
			users = append(users, describeUser(c, u))
		}
		return err
	})
	if err := read(ctx, c); err != nil {
		return err
	}
	uses := gatherAccessKeyUses(ctx, c, users[:min(len(users), maxItems(c))])
	writeMarkerPage(c, "Users", "User", users, describedUser.GetName, func(u describedUser) { u.write(c, uses) })
	c.WriteNodeIDs("SilentNodes", uses.unreachable)
	return nil
}

// describeUser selects the parts of a user that the caller may see. It must run inside Call.Read.
func describeUser(c *actions.Call, u *storepb.User) describedUser {
	d := describedUser{User: u}
	isAllowed := func(permission string) bool {
		allowed := c.LoadedPoliciesAllow(permission, c.UserARN(u.Name), store.KeyAttributes{})
		if !allowed {
			d.withheld.Add(permission)
		}
		return allowed
	}
	if isAllowed(permissionAttachments) {
		d.policies = u.Policies
	}
	if isAllowed("ram:ListAccessKeys") {
		keys := currentAccessKeys(u, c.Arrived)
		d.accessKeyCount = len(keys)
		d.accessKeys = keys[:min(len(keys), maxShownAccessKeys)]
		for _, k := range activeTrusts(u) {
			d.subjects = append(d.subjects, k.Trust.Describe())
		}
	}
	d.showsLastUse = isAllowed("ram:GetAccessKeyLastUsed")
	return d
}

// currentAccessKeys returns a user's unexpired access keys: the permanent ones and then the others, each newest first.
func currentAccessKeys(u *storepb.User, now time.Time) []*storepb.AccessKey {
	var permanent, expiring []*storepb.AccessKey
	for _, k := range u.SigningKeys() {
		switch {
		case k.ExpiresMs == 0:
			permanent = append(permanent, k)
		case !k.Expired(now):
			expiring = append(expiring, k)
		}
	}
	newestFirst := func(a, b *storepb.AccessKey) int { return cmp.Compare(b.CreatedMs, a.CreatedMs) }
	slices.SortStableFunc(permanent, newestFirst)
	slices.SortStableFunc(expiring, newestFirst)
	return slices.Concat(permanent, expiring)
}

// gatherAccessKeyUses asks each node once for the last use of all access keys for which the caller may see it.
func gatherAccessKeyUses(ctx context.Context, c *actions.Call, users []describedUser) accessKeyUses {
	var q access.ActivityQuery
	for _, u := range users {
		if !u.showsLastUse {
			continue
		}
		for _, k := range u.accessKeys {
			q.AccessKeyIDs = append(q.AccessKeyIDs, k.Id)
		}
	}
	if len(q.AccessKeyIDs) == 0 {
		return accessKeyUses{}
	}
	responses, unreachable := queryNodes(ctx, c, q)
	uses := accessKeyUses{last: map[string]time.Time{}, unreachable: unreachable}
	for _, a := range responses {
		uses.since = later(uses.since, a.Since)
		for i, id := range q.AccessKeyIDs {
			uses.last[id] = later(uses.last[id], a.LastUses[i])
		}
	}
	return uses
}

func (u describedUser) write(c *actions.Call, uses accessKeyUses) {
	writeUserFields(c, u.User)
	actions.WriteList(c, "Policies", "Policy", u.policies, func(a *storepb.Attachment) {
		c.Response.Text(actions.ParamPolicyName, a.Name)
		c.Response.Text(actions.ParamPolicyType, policyType(a.System))
	})
	actions.WriteList(c, "AccessKeys", "AccessKey", u.accessKeys, func(k *storepb.AccessKey) {
		var since time.Time
		if u.showsLastUse {
			since = later(uses.since, time.UnixMilli(k.CreatedMs))
		}
		writeAccessKeyFields(c, k)
		c.Response.Time("LastUsedDate", uses.last[k.Id])
		c.Response.Time("KnownSince", since)
	})
	c.Response.Number("AccessKeyCount", int64(u.accessKeyCount))
	c.WriteStrings("TrustedSubjects", "Subject", u.subjects)
	c.WriteWithheld(u.withheld)
}
