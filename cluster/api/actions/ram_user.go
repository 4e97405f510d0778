package actions

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

// userName is of the user that the request is about: the caller, unless it names one.
func (c *Call) userName() string { return cmp.Or(c.value(paramUser), c.Identity.UserName) }

// findUser returns that user without the access keys whose time is over.
func (c *Call) findUser(v *store.View) (*storepb.User, error) {
	if c.userName() == "" {
		return nil, wire.Missing(paramUser) // the root's access keys are in the configuration
	}
	u, err := v.User(c.userName())
	if u == nil {
		return nil, cmp.Or[error](err, wire.NewError(protocol.CodeEntityNotExistUser, c.userName()))
	}
	u.AccessKeys = slices.DeleteFunc(u.AccessKeys, func(k *storepb.AccessKey) bool { return k.Ended(c.Arrived) })
	return u, nil
}

// onUser makes the handler of a read about a user.
func onUser(answer func(*Call, *store.View, *storepb.User) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.read(ctx, func(v *store.View) error {
			u, err := c.findUser(v)
			if err != nil {
				return err
			}
			return answer(c, v, u)
		})
	}
}

// changingUser makes the handler of a write: edit gets a command that changes nothing yet, and writes the answer.
func changingUser(edit func(*Call, *store.View, *storepb.SetUser) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.change(ctx, nil, func(v *store.View) (*storepb.Command, error) {
			u, err := c.findUser(v)
			if err != nil {
				return nil, err
			}
			set := &storepb.SetUser{Name: u.Name, Revision: u.Revision, User: u}
			return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}, edit(c, v, set)
		})
	}
}

// newUserID has 18 digits, as clients expect of one.
func newUserID() string { return decimal(1e17 + rand.Int64N(9e17)) }

func handleCreateUser(ctx context.Context, c *Call) error {
	now := c.Arrived.UnixMilli()
	u := &storepb.User{Id: newUserID(), Name: c.userName(), CreatedMs: now, UpdatedMs: now}
	c.describeUser(u, "")
	return c.change(ctx, wire.NewError(protocol.CodeLimitExceededUser, MaxUsers), func(v *store.View) (*storepb.Command, error) {
		c.answerUser(u)
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: &storepb.SetUser{Name: u.Name, User: u, Limit: MaxUsers}}}, freeName(v, u.Name)
	})
}

func freeName(v *store.View, name string) error {
	if u, err := v.User(name); u == nil {
		return err
	}
	return wire.NewError(protocol.CodeEntityAlreadyExistsUser, name)
}

// describeUser takes over the texts that were sent, empty ones too.
func (c *Call) describeUser(u *storepb.User, prefix string) {
	for name, field := range map[string]*string{"DisplayName": &u.DisplayName, "MobilePhone": &u.MobilePhone, "Email": &u.Email, "Comments": &u.Comments} {
		if value, sent := c.Params.Get(prefix + name); sent {
			*field = value
		}
	}
}

func updateUser(c *Call, v *store.View, set *storepb.SetUser) error {
	u := set.User
	u.Name = cmp.Or(c.value("NewUserName"), u.Name)
	if u.Name != set.Name {
		if err := cmp.Or(c.authorize(v, c.Action.Permissions[0].Action, c.userResource(u.Name)), freeName(v, u.Name)); err != nil {
			return err
		}
	}
	c.describeUser(u, "New")
	u.UpdatedMs = c.Arrived.UnixMilli()
	c.answerUser(u)
	return nil
}

func restrictUser(c *Call, _ *store.View, set *storepb.SetUser) error {
	u := set.User
	if status := c.value(paramStatus); status != "" {
		u.Disabled = status == wordInactive
		set.Withdraws = status == wordInactive
	}
	r := cmp.Or(u.Rates, new(storepb.Rates))
	for name, field := range map[string]*uint32{"SymmetricRate": &r.Symmetric, "AsymmetricRate": &r.Asymmetric, "KeyMakingRate": &r.KeyMaking, "WriteRate": &r.Writes} {
		if c.value(name) != "" {
			u.Rates, *field = r, uint32(c.integer(name))
		}
	}
	u.UpdatedMs = c.Arrived.UnixMilli()
	c.answerUser(u)
	return nil
}

func deleteUser(_ *Call, _ *store.View, set *storepb.SetUser) error {
	switch {
	case len(set.User.AccessKeys) > 0:
		return wire.NewError(protocol.CodeDeleteConflictUserAccessKey, set.Name)
	case len(set.User.Policies) > 0:
		return wire.NewError(protocol.CodeDeleteConflictUserPolicy, set.Name)
	}
	set.User = nil
	set.Withdraws = true
	return nil
}

func getUser(c *Call, _ *store.View, u *storepb.User) error {
	c.answerUser(u)
	return nil
}

func listGroups(c *Call, _ *store.View, _ *storepb.User) error {
	c.answerNone("Groups", "Group")
	return nil
}

// lacking answers that a user has nothing of what no user has here.
func lacking(code string) func(context.Context, *Call) error {
	return onUser(func(_ *Call, _ *store.View, u *storepb.User) error { return wire.NewError(code, u.Name) })
}

func listUsers(c *Call, v *store.View) error {
	users, err := v.Users(c.value(paramMarker), c.maxItems()+1)
	answerMarked(c, "Users", "User", users, (*storepb.User).GetName, c.userMembers)
	return err
}

func (c *Call) answerUser(u *storepb.User) {
	c.Answer.Object("User")
	c.userMembers(u)
	c.Answer.End()
}

func (c *Call) userMembers(u *storepb.User) {
	a := c.Answer
	a.Text("UserId", u.Id)
	a.Text("UserName", u.Name)
	a.Text("DisplayName", u.DisplayName)
	a.Text("MobilePhone", u.MobilePhone)
	a.Text("Email", u.Email)
	a.Text("Comments", u.Comments)
	a.Time("CreateDate", time.UnixMilli(u.CreatedMs))
	a.Time("UpdateDate", time.UnixMilli(u.UpdatedMs))
	a.Text("LastLoginDate", "")
	a.Text(paramStatus, statusWord(u.Disabled))
	a.Number("SymmetricRate", int64(u.Rates.GetSymmetric()))
	a.Number("AsymmetricRate", int64(u.Rates.GetAsymmetric()))
	a.Number("KeyMakingRate", int64(u.Rates.GetKeyMaking()))
	a.Number("WriteRate", int64(u.Rates.GetWrites()))
	a.Text("OriginalUserId", u.OriginalID())
	a.Text("ImportedFrom", strings.Join(importSources(u), ","))
}

// importSources returns the regions that a user was imported from. Before feature level 7, only its policies and access
// keys recorded them.
func importSources(u *storepb.User) (regions []string) {
	for _, t := range u.Transfers {
		if t.ImportedRevision != 0 {
			regions = append(regions, t.Region)
		}
	}
	for _, a := range u.Policies {
		regions = append(regions, a.ImportedFrom)
	}
	for _, k := range u.AccessKeys {
		regions = append(regions, k.ImportedFrom)
	}
	slices.Sort(regions)
	return without(slices.Compact(regions), "")
}

func handleGetCallerIdentity(_ context.Context, c *Call) error {
	id := c.Identity
	kind := "RAMUser"
	if id.Root {
		kind = "Account"
	}
	c.Answer.Text("AccountId", id.Account)
	c.Answer.Text("Arn", id.Principal)
	c.Answer.Text("IdentityType", kind)
	c.Answer.Text("PrincipalId", cmp.Or(id.UserID, id.Account))
	c.Answer.Text("UserId", cmp.Or(id.UserID, id.Account))
	return nil
}
