package ram

import (
	"context"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// usersPerStep is how many users ListKeyUsers reads from one view and evaluates in one slot of the queue.
const usersPerStep = 10

// The permissions that reveal which policies a user has, and the content of a custom policy.
const (
	permissionAttachments = "ram:ListPoliciesForUser"
	permissionDocument    = "ram:GetPolicy"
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
			Note: permissionAttachments + " if the caller lacks it on a user, and " + permissionDocument + " if the " +
				"caller may not read one of a user's custom policies; such users are neither listed nor counted",
		},
	},
	Errors: actions.AliasOrKeyErrors,
	Handle: handleListKeyUsers,
}

// keyUserSearch is the state of one call of ListKeyUsers.
type keyUserSearch struct {
	*actions.Call
	key       crypto.KeyID // zero before the first step
	evaluated map[policy.Sums][]policy.Difference
	found     []keyUser
	withheld  actions.Withheld
}

// keyUser is a user who has at least one permission on the key.
type keyUser struct {
	name     string
	disabled bool
	grants   []policy.Difference // from having no permission, so After says when the actions are allowed
}

// userBatch holds everything that decides whether some users may use a key. It stays valid after its view is closed.
type userBatch struct {
	key        crypto.KeyID
	attributes store.KeyAttributes
	users      []userPolicies
	withheld   actions.Withheld
	next       string // the name at which the next batch starts; empty if no user remains
}

type userPolicies struct {
	*storepb.User
	policies []*policy.Policy
}

// handleListKeyUsers evaluates users in small steps, so that it holds neither a view nor a processor for long.
func handleListKeyUsers(ctx context.Context, c *actions.Call) error {
	s := &keyUserSearch{Call: c, evaluated: map[policy.Sums][]policy.Difference{}}
	from := ""
	for {
		err := c.RunLargeRead(ctx, func() (err error) {
			from, err = s.step(ctx, from)
			return err
		})
		if err != nil {
			return err
		}
		if from == "" {
			return c.RunLargeRead(ctx, s.write)
		}
	}
}

// step evaluates the batch of users that starts at a name, and returns the start of the next batch.
func (s *keyUserSearch) step(ctx context.Context, from string) (next string, _ error) {
	var b *userBatch
	err := s.ReadKey(ctx, func(v *store.View, k *store.Key) error {
		// The grants reveal the key's tags, through the conditions on them.
		_, err := s.FindKey(v, actions.ParamKeyID, s.Action.Permissions[1])
		if err != nil {
			return err
		}
		b, err = s.readBatch(v, k.ID, from)
		return err
	})
	if err != nil {
		return "", err
	}
	if from != "" && b.key != s.key { // the alias was moved meanwhile
		return "", actions.ErrConflict
	}
	s.key = b.key
	for _, permission := range b.withheld {
		s.withheld.Add(permission)
	}
	s.evaluate(b)
	return b.next, nil
}

// readBatch reads a key's attributes, and up to usersPerStep users with their policies.
func (s *keyUserSearch) readBatch(v *store.View, id crypto.KeyID, from string) (*userBatch, error) {
	attributes, err := v.KeyAttributes(id)
	if err != nil {
		return nil, err
	}
	users, err := v.Users(from, usersPerStep+1)
	if err != nil {
		return nil, err
	}
	b := &userBatch{key: id, attributes: attributes}
	if len(users) > usersPerStep {
		b.next = users[usersPerStep].Name
		users = users[:usersPerStep]
	}
	for _, u := range users {
		if missing := s.missingPermission(u); missing != "" {
			b.withheld.Add(missing)
			continue
		}
		policies, err := access.Policies(v, u)
		if err != nil {
			return nil, err
		}
		b.users = append(b.users, userPolicies{u, policies})
	}
	return b, nil
}

// missingPermission returns a permission that the caller lacks to see a user's grants, or the empty string. The grants
// reveal which policies the user has, and their content.
func (s *keyUserSearch) missingPermission(u *storepb.User) string {
	if !s.LoadedPoliciesAllow(permissionAttachments, s.UserARN(u.Name), store.KeyAttributes{}) {
		return permissionAttachments
	}
	for _, p := range u.Policies {
		if !p.System && !s.LoadedPoliciesAllow(permissionDocument, s.PolicyARN(p.Name, false), store.KeyAttributes{}) {
			return permissionDocument
		}
	}
	return ""
}

// evaluate adds the users who have at least one permission on the key to s.found. Users to whom the same statements
// apply are evaluated once.
func (s *keyUserSearch) evaluate(b *userBatch) {
	var comparer policy.Comparer
	comparer.SetResource(policy.Resource{
		ARN:     s.KeyARN(b.key),
		Tags:    b.attributes.Tags,
		IsLocal: b.attributes.Local,
		After:   b.attributes.Policy,
	})
	for _, u := range b.users {
		subject := comparer.AddSubject(comparedUser(s.Call, u.User), nil, u.policies)
		sums, _ := comparer.Sums(subject) // the sums are zero if no statement applies
		grants, known := s.evaluated[sums]
		if !known {
			none, statements := comparer.Statements(subject)
			grants = policy.Compare(none, statements, s.PermissionsOn(protocol.ResourceKey))
			for i := range grants {
				grants[i].After = actions.Excerpt(grants[i].After)
			}
			s.evaluated[sums] = grants
		}
		if len(grants) > 0 {
			s.found = append(s.found, keyUser{u.Name, u.Disabled || u.Pairing.GetUnusable(), grants})
		}
	}
}

// write writes the response of ListKeyUsers. Long conditions can make it megabytes, so it charges the caller for the
// memory as it goes.
func (s *keyUserSearch) write() error {
	c := s.Call
	c.Response.Text(actions.ParamKeyID, s.key.String())
	c.Response.List("Users", "User")
	for _, u := range s.found[:min(len(s.found), maxItems(c))] {
		c.Response.Item()
		c.Response.Text(actions.ParamUserName, u.name)
		c.Response.Text(actions.ParamStatus, activeStatus(u.disabled))
		actions.WriteList(c, "Grants", "Grant", u.grants, func(grant policy.Difference) { writeGrant(c, grant) })
		c.Response.EndItem()
		if rejection := c.ReserveMemory(cap(c.Response.Bytes())); rejection != nil {
			return rejection
		}
	}
	c.Response.EndList()
	c.Response.Number("TotalCount", int64(len(s.found)))
	c.Response.Bool("IsTruncated", len(s.found) > maxItems(c))
	c.WriteWithheld(s.withheld)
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
