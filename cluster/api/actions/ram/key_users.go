package ram

import (
	"context"
	"math"
	"slices"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

var listKeyUsersAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionListKeyUsers,
	Summary: "Lists the users who have a permission on a key, sorted by name. Evaluates each user's policies together " +
		"with the key's policy and tags. Root has every permission, and is not listed.",
	Params: []actions.ParamSpec{actions.AnyKeyParam, maxItemsParam},
	ResponseFields: []actions.ResponseField{
		{Path: "KeyId", Type: "string"},
		{Path: "Users.User[].UserName", Type: "string"},
		{Path: "Users.User[].Status", Type: "string", Note: "Active or Inactive; see RestrictUser"},
		{Path: "Users.User[].Grants.Grant[].Actions.Action[]", Type: "string", Note: "permissions, such as kms:Decrypt"},
		{
			Path: "Users.User[].Grants.Grant[].Condition",
			Type: "string",
			Note: "empty if the permissions always apply; otherwise the first 1024 bytes of a description, as in " +
				"CheckPolicy",
		},
		{Path: "TotalCount", Type: "integer"},
		{Path: "IsTruncated", Type: "boolean", Note: "true if TotalCount is more than MaxItems"},
		{
			Path: actions.WithheldField.Path,
			Type: "string",
			Note: "ram:GetPolicy if users are left out because the caller may not read one of their custom policies",
		},
	},
	Errors: actions.AliasOrKeyErrors,
	Handle: handleListKeyUsers,
}

// keyAccess holds everything that decides who may use a key. It stays valid after its view is closed.
type keyAccess struct {
	key        crypto.KeyID
	attributes store.KeyAttributes
	users      []keyUser
	withheld   actions.Withheld
}

// keyUser is a user with its policies and, once they are evaluated, its permissions on the key.
type keyUser struct {
	*storepb.User
	policies []*policy.Policy
	grants   []policy.Difference // from having no permission, so After says when the actions are allowed
}

func handleListKeyUsers(ctx context.Context, c *actions.Call) error {
	return c.RunLargeRead(ctx, func() error {
		var a *keyAccess
		err := c.ReadKey(ctx, func(v *store.View, k *store.Key) (err error) {
			a, err = readKeyAccess(c, v, k.ID)
			return err
		})
		if err != nil {
			return err
		}
		return a.write(c, a.usersWithGrants(c))
	})
}

// readKeyAccess reads a key's attributes and all users with their policies. It leaves out the users with a custom
// policy that the caller may not read, because their grants would reveal its content.
func readKeyAccess(c *actions.Call, v *store.View, id crypto.KeyID) (*keyAccess, error) {
	const permission = "ram:GetPolicy"
	attributes, err := v.KeyAttributes(id)
	if err != nil {
		return nil, err
	}
	users, err := v.Users("", math.MaxInt)
	if err != nil {
		return nil, err
	}
	isHidden := func(p *storepb.Attachment) bool {
		return !p.System && !c.IsAllowedOn(permission, c.PolicyARN(p.Name, false), store.KeyAttributes{})
	}
	a := &keyAccess{key: id, attributes: attributes}
	for _, u := range users {
		if slices.ContainsFunc(u.Policies, isHidden) {
			a.withheld.Add(permission)
			continue
		}
		policies, err := access.Policies(v, u)
		if err != nil {
			return nil, err
		}
		a.users = append(a.users, keyUser{User: u, policies: policies})
	}
	return a, nil
}

// usersWithGrants returns the users who have at least one permission on the key. Users to whom the same statements
// apply are evaluated once.
func (a *keyAccess) usersWithGrants(c *actions.Call) (found []keyUser) {
	var comparer policy.Comparer
	comparer.SetResource(c.KeyARN(a.key), a.attributes.Tags, nil, a.attributes.Policy)
	evaluated := map[policy.Sums][]policy.Difference{}
	for _, u := range a.users {
		subject := comparer.AddSubject(u.Id, u.Name, nil, u.policies)
		sums, _ := comparer.Sums(subject) // the sums are zero if no statement applies
		grants, known := evaluated[sums]
		if !known {
			none, statements := comparer.Statements(subject)
			grants = policy.Compare(none, statements, c.PermissionsOn(protocol.ResourceKey))
			for i := range grants {
				grants[i].After = actions.Excerpt(grants[i].After)
			}
			evaluated[sums] = grants
		}
		if len(grants) > 0 {
			u.grants = grants
			found = append(found, u)
		}
	}
	return found
}

// write writes the response of ListKeyUsers. Long conditions can make it megabytes, so it charges the caller for the
// memory as it goes.
func (a *keyAccess) write(c *actions.Call, users []keyUser) error {
	c.Response.Text(actions.ParamKeyID, a.key.String())
	c.Response.List("Users", "User")
	for _, u := range users[:min(len(users), maxItems(c))] {
		c.Response.Item()
		c.Response.Text(actions.ParamUserName, u.Name)
		c.Response.Text(actions.ParamStatus, activeStatus(u.Disabled))
		actions.WriteList(c, "Grants", "Grant", u.grants, func(grant policy.Difference) { writeGrant(c, grant) })
		c.Response.EndItem()
		if rejection := c.ReserveMemory(cap(c.Response.Bytes())); rejection != nil {
			return rejection
		}
	}
	c.Response.EndList()
	c.Response.Number("TotalCount", int64(len(users)))
	c.Response.Bool("IsTruncated", len(users) > maxItems(c))
	c.WriteWithheld(a.withheld)
	return nil
}

func writeGrant(c *actions.Call, grant policy.Difference) {
	condition := grant.After
	if condition == policy.Always {
		condition = ""
	}
	c.WriteStrings("Actions", "Action", grant.Actions)
	c.Response.Text("Condition", condition)
}
