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

// userName returns the name of the user that the request is about: the parameter UserName, or else the caller's name.
func (c *Call) userName() string { return cmp.Or(c.param(paramUser), c.Identity.UserName) }

// findUser returns the user that the request is about, without its expired access keys.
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

// userReadHandler builds the handler of a read of the user that the request is about.
func userReadHandler(respond func(*Call, *store.View, *storepb.User) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.read(ctx, func(v *store.View) error {
			u, err := c.findUser(v)
			if err != nil {
				return err
			}
			return respond(c, v, u)
		})
	}
}

// userWriteHandler builds the handler of a write to a user. edit receives a command that holds the user's current
// record; it modifies the command and writes the response.
func userWriteHandler(edit func(*Call, *store.View, *storepb.SetUser) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.readModifyWrite(ctx, nil, func(v *store.View) (*storepb.Command, error) {
			u, err := c.findUser(v)
			if err != nil {
				return nil, err
			}
			set := &storepb.SetUser{Name: u.Name, Revision: u.Revision, User: u}
			return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}, edit(c, v, set)
		})
	}
}

// newUserID returns a random ID of 18 digits, the format that RAM clients expect.
func newUserID() string { return decimal(1e17 + rand.Int64N(9e17)) }

func handleCreateUser(ctx context.Context, c *Call) error {
	now := c.Arrived.UnixMilli()
	u := &storepb.User{Id: newUserID(), Name: c.userName(), CreatedMs: now, UpdatedMs: now}
	c.copyUserProfile(u, "")
	return c.readModifyWrite(ctx, wire.NewError(protocol.CodeLimitExceededUser, MaxUsers), func(v *store.View) (*storepb.Command, error) {
		c.writeUser(u)
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: &storepb.SetUser{Name: u.Name, User: u, Limit: MaxUsers}}}, checkNameAvailable(v, u.Name)
	})
}

// checkNameAvailable fails if a user has this name.
func checkNameAvailable(v *store.View, name string) error {
	if u, err := v.User(name); u == nil {
		return err
	}
	return wire.NewError(protocol.CodeEntityAlreadyExistsUser, name)
}

// copyUserProfile copies the descriptive parameters that were sent, including empty ones, to u.
func (c *Call) copyUserProfile(u *storepb.User, prefix string) {
	fields := map[string]*string{"DisplayName": &u.DisplayName, "MobilePhone": &u.MobilePhone, "Email": &u.Email, "Comments": &u.Comments}
	for name, field := range fields {
		if value, sent := c.Params.Get(prefix + name); sent {
			*field = value
		}
	}
}

func updateUser(c *Call, v *store.View, set *storepb.SetUser) error {
	u := set.User
	u.Name = cmp.Or(c.param("NewUserName"), u.Name)
	if u.Name != set.Name {
		errDenied := c.authorize(v, c.Action.Permissions[0].Action, c.userResource(u.Name))
		if err := cmp.Or(errDenied, checkNameAvailable(v, u.Name)); err != nil {
			return err
		}
	}
	c.copyUserProfile(u, "New")
	u.UpdatedMs = c.Arrived.UnixMilli()
	c.writeUser(u)
	return nil
}

func restrictUser(c *Call, _ *store.View, set *storepb.SetUser) error {
	u := set.User
	if status := c.param(paramStatus); status != "" {
		u.Disabled = status == statusInactive
		set.Withdraws = status == statusInactive
	}
	r := cmp.Or(u.Rates, new(storepb.Rates))
	fields := map[string]*uint32{"SymmetricRate": &r.Symmetric, "AsymmetricRate": &r.Asymmetric, "KeyMakingRate": &r.KeyMaking, "WriteRate": &r.Writes}
	for name, field := range fields {
		if c.param(name) != "" {
			u.Rates = r
			*field = uint32(c.intParam(name))
		}
	}
	u.UpdatedMs = c.Arrived.UnixMilli()
	c.writeUser(u)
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
	c.writeUser(u)
	return nil
}

func listGroups(c *Call, _ *store.View, _ *storepb.User) error {
	c.writeEmptyList("Groups", "Group")
	return nil
}

// notExistHandler builds the handler of an action on something that Meridian's users never have, such as a login
// profile. It fails with code if the user exists.
func notExistHandler(code string) func(context.Context, *Call) error {
	return userReadHandler(func(_ *Call, _ *store.View, u *storepb.User) error { return wire.NewError(code, u.Name) })
}

func listUsers(c *Call, v *store.View) error {
	users, err := v.Users(c.param(paramMarker), c.maxItems()+1)
	writeMarkerPage(c, "Users", "User", users, (*storepb.User).GetName, c.writeUserFields)
	return err
}

func (c *Call) writeUser(u *storepb.User) {
	c.Response.Object("User")
	c.writeUserFields(u)
	c.Response.End()
}

func (c *Call) writeUserFields(u *storepb.User) {
	a := c.Response
	a.Text("UserId", u.Id)
	a.Text("UserName", u.Name)
	a.Text("DisplayName", u.DisplayName)
	a.Text("MobilePhone", u.MobilePhone)
	a.Text("Email", u.Email)
	a.Text("Comments", u.Comments)
	a.Time("CreateDate", time.UnixMilli(u.CreatedMs))
	a.Time("UpdateDate", time.UnixMilli(u.UpdatedMs))
	a.Text("LastLoginDate", "")
	a.Text(paramStatus, activeStatus(u.Disabled))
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
	c.Response.Text("AccountId", id.Account)
	c.Response.Text("Arn", id.Principal)
	c.Response.Text("IdentityType", kind)
	c.Response.Text("PrincipalId", cmp.Or(id.UserID, id.Account))
	c.Response.Text("UserId", cmp.Or(id.UserID, id.Account))
	return nil
}
