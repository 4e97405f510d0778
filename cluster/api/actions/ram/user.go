package ram

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// rateParam returns the spec of a rate limit parameter. The text in calls tells the documentation which calls the limit
// applies to.
func rateParam(name, calls string) actions.ParamSpec {
	return actions.ParamSpec{
		Name: name,
		Type: actions.TypeInteger,
		Max:  1_000_000,
		Note: "calls per second on each node, or 0 for no limit; applies to " + calls,
	}
}

// findUser returns the user that the request is about, without its expired access keys.
func findUser(c *actions.Call, v *store.View) (*storepb.User, error) {
	if c.UserName() == "" {
		return nil, wire.Missing(actions.ParamUserName) // the root's access keys are in the configuration
	}
	u, err := v.User(c.UserName())
	if u == nil {
		return nil, cmp.Or[error](err, wire.NewError(protocol.CodeEntityNotExistUser, c.UserName()))
	}
	u.AccessKeys = slices.DeleteFunc(u.AccessKeys, func(k *storepb.AccessKey) bool { return k.Expired(c.Arrived) })
	return u, nil
}

// userReadHandler builds the handler of a read of the user that the request is about.
func userReadHandler(
	respond func(*actions.Call, *store.View, *storepb.User) error,
) func(context.Context, *actions.Call) error {
	return func(ctx context.Context, c *actions.Call) error {
		return c.Read(ctx, func(v *store.View) error {
			u, err := findUser(c, v)
			if err != nil {
				return err
			}
			return respond(c, v, u)
		})
	}
}

// userWriteHandler builds the handler of a write to a user. edit receives a command that holds the user's current
// record; it modifies the command and writes the response. edit may run more than once. The record lacks the expired
// access keys, so the write also deletes those.
func userWriteHandler(
	edit func(*actions.Call, *store.View, *storepb.SetUser) error,
) func(context.Context, *actions.Call) error {
	return func(ctx context.Context, c *actions.Call) error {
		return readModifyWrite(ctx, c, nil, func(v *store.View) (*storepb.Command, error) {
			u, err := findUser(c, v)
			if err != nil {
				return nil, err
			}
			if err := c.CheckNamedObject("the user "+u.Name, u.Pairing); err != nil {
				return nil, err
			}
			set := &storepb.SetUser{Name: u.Name, Revision: u.Revision, User: u}
			return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}, edit(c, v, set)
		})
	}
}

// newUserID returns a random ID of 18 digits, the format that RAM clients expect. It reads crypto/rand like the
// other ids, because simulations can seed only that source.
func newUserID() string {
	var random [8]byte
	rand.Read(random[:])
	return actions.Decimal(1e17 + int64(binary.BigEndian.Uint64(random[:])%9e17))
}

var createUserAction = actions.Action{
	Version:        protocol.RAMVersion,
	Name:           protocol.ActionCreateUser,
	Summary:        "Creates a user with no access keys and no permissions.",
	Params:         append([]actions.ParamSpec{userParam, actions.LocalParam}, userProfileParams("")...),
	ResponseFields: nestFields("User", userFields),
	Errors: []string{
		protocol.CodeEntityAlreadyExistsUser, protocol.CodeLimitExceededUser,
		protocol.CodeInvalidParameterUserNameInvalidChars,
		protocol.CodeInvalidParameterUserNameLength,
	},
	Handle: handleCreateUser,
}

func handleCreateUser(ctx context.Context, c *actions.Call) error {
	now := c.Arrived.UnixMilli()
	u := &storepb.User{Id: newUserID(), Name: c.UserName(), CreatedMs: now, UpdatedMs: now}
	copyUserProfile(c, u, "")
	limit := c.Config().Limits.Users
	limitErr := wire.NewError(protocol.CodeLimitExceededUser, limit)
	return readModifyWrite(ctx, c, limitErr, func(v *store.View) (_ *storepb.Command, err error) {
		if u.Pairing, err = newPairing(c, v); err != nil {
			return nil, err
		}
		writeUser(c, u)
		set := &storepb.SetUser{Name: u.Name, User: u, Limit: uint64(limit)}
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}, checkNameAvailable(v, u.Name)
	})
}

// checkNameAvailable fails if a user has this name.
func checkNameAvailable(v *store.View, name string) error {
	if u, err := v.User(name); u == nil {
		return err
	}
	return wire.NewError(protocol.CodeEntityAlreadyExistsUser, name)
}

// copyUserProfile copies the display name, phone number, email address and comments to u, if they were sent, even
// empty. The names of the parameters start with prefix.
func copyUserProfile(c *actions.Call, u *storepb.User, prefix string) {
	fields := map[string]*string{
		"DisplayName": &u.DisplayName, "MobilePhone": &u.MobilePhone, "Email": &u.Email, "Comments": &u.Comments,
	}
	for name, field := range fields {
		if value, sent := c.Params.Get(prefix + name); sent {
			*field = value
		}
	}
}

var updateUserAction = actions.Action{
	Version: protocol.RAMVersion,
	Name:    protocol.ActionUpdateUser,
	Summary: "Updates the user fields that are sent. Renaming also requires the permission on the new name. The user " +
		"keeps the permissions that key policies grant.",
	Params: append(
		[]actions.ParamSpec{userParam, {Name: "NewUserName", Max: userParam.Max, Punctuation: userParam.Punctuation}},
		userProfileParams("New")...,
	),
	ResponseFields: nestFields("User", userFields),
	Errors: []string{
		protocol.CodeEntityNotExistUser, protocol.CodeEntityAlreadyExistsUser,
		protocol.CodeInvalidParameterNewUserNameInvalidChars,
		protocol.CodeInvalidParameterNewUserNameLength,
	},
	Handle: userWriteHandler(updateUser),
	Authorize: func(ctx context.Context, c *actions.Call) error {
		renamed := c.UserARN(cmp.Or(c.Param("NewUserName"), c.UserName()))
		return c.WithAuthView(ctx, func(v *store.View) error {
			return c.Authorize(v, c.Action.Permissions[0].Action, renamed)
		})
	},
}

func updateUser(c *actions.Call, v *store.View, set *storepb.SetUser) error {
	u := set.User
	u.Name = cmp.Or(c.Param("NewUserName"), u.Name)
	if u.Name != set.Name {
		errDenied := c.Authorize(v, c.Action.Permissions[0].Action, c.UserARN(u.Name))
		if err := cmp.Or(errDenied, checkNameAvailable(v, u.Name)); err != nil {
			return err
		}
	}
	copyUserProfile(c, u, "New")
	u.UpdatedMs = c.Arrived.UnixMilli()
	writeUser(c, u)
	return nil
}

var restrictUserAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRestrictUser,
	Summary: "Disables or enables all of a user's access keys, without changing each key's own status, and sets the " +
		"user's rate limits. Omitted parameters are left unchanged.",
	Params: []actions.ParamSpec{
		userParam, statusParam,
		rateParam("SymmetricRate", "cryptographic actions that use no key pair"),
		rateParam("AsymmetricRate", "actions that use a key pair, including batches, exports, exchanges of tokens and ImportKeyMaterial"),
		rateParam("KeyMakingRate", "CreateKey, CreateKeyVersion, GetParametersForImport and data key pairs"),
		rateParam("WriteRate", "every write"),
	},
	ResponseFields: nestFields("User", userFields),
	Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeUnsupportedOperation},
	Handle:         userWriteHandler(restrictUser),
	OnlyDisables: func(c *actions.Call) bool {
		setsRate := func(p actions.ParamSpec) bool { return strings.HasSuffix(p.Name, "Rate") && c.Param(p.Name) != "" }
		return setsInactive(c) && !slices.ContainsFunc(c.Action.Params, setsRate)
	},
}

func setsInactive(c *actions.Call) bool { return c.Param(actions.ParamStatus) == statusInactive }

func restrictUser(c *actions.Call, _ *store.View, set *storepb.SetUser) error {
	u := set.User
	if status := c.Param(actions.ParamStatus); status != "" {
		u.Disabled = status == statusInactive
		set.Withdraws = status == statusInactive
		if u.Disabled && u.Pairing.IsPaired() {
			set.Disables = u.Id
		}
	}
	r := cmp.Or(u.Rates, new(storepb.Rates))
	fields := map[string]*uint32{
		"SymmetricRate":  &r.Symmetric,
		"AsymmetricRate": &r.Asymmetric,
		"KeyMakingRate":  &r.KeyMaking,
		"WriteRate":      &r.Writes,
	}
	for name, field := range fields {
		if c.Param(name) != "" {
			u.Rates = r
			*field = uint32(c.IntParam(name))
		}
	}
	u.UpdatedMs = c.Arrived.UnixMilli()
	writeUser(c, u)
	return nil
}

var deleteUserAction = actions.Action{
	Version: protocol.RAMVersion,
	Name:    protocol.ActionDeleteUser,
	Summary: "Deletes a user with its trusts. Delete the user's access keys and detach the user's policies first.",
	Params:  []actions.ParamSpec{userParam},
	Errors: []string{
		protocol.CodeEntityNotExistUser, protocol.CodeDeleteConflictUserAccessKey,
		protocol.CodeDeleteConflictUserPolicy,
	},
	Handle: userWriteHandler(deleteUser),
}

func deleteUser(_ *actions.Call, _ *store.View, set *storepb.SetUser) error {
	switch {
	case len(set.User.SigningKeys()) > 0:
		return wire.NewError(protocol.CodeDeleteConflictUserAccessKey, set.Name)
	case len(set.User.Policies) > 0:
		return wire.NewError(protocol.CodeDeleteConflictUserPolicy, set.Name)
	}
	set.User = nil
	set.Withdraws = true
	return nil
}

var getUserAction = actions.Action{
	Version:        protocol.RAMVersion,
	Name:           protocol.ActionGetUser,
	Summary:        "Returns a user.",
	Params:         []actions.ParamSpec{userParam},
	ResponseFields: nestFields("User", userFields),
	Errors:         []string{protocol.CodeEntityNotExistUser},
	Handle:         userReadHandler(getUser),
}

func getUser(c *actions.Call, v *store.View, u *storepb.User) error {
	err := c.NoteHandover(v)
	writeUser(c, u)
	return err
}

var listGroupsForUserAction = actions.Action{
	Version: protocol.RAMVersion,
	Name:    protocol.ActionListGroupsForUser,
	Summary: "Returns an empty list, because groups are not supported. Terraform calls this and the next two " +
		"actions before it deletes a user.",
	Params:         []actions.ParamSpec{userParam},
	ResponseFields: []actions.ResponseField{groupsField},
	Errors:         []string{protocol.CodeEntityNotExistUser},
	Handle:         userReadHandler(listGroups),
}

func listGroups(c *actions.Call, _ *store.View, _ *storepb.User) error {
	writeEmptyList(c, "Groups", "Group")
	return nil
}

var deleteLoginProfileAction = actions.Action{
	Version: protocol.RAMVersion,
	Name:    protocol.ActionDeleteLoginProfile,
	Summary: "Always reports that the user has none. Exists for Terraform.",
	Params:  []actions.ParamSpec{userParam},
	Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserLoginProfile},
	Handle:  notExistHandler(protocol.CodeEntityNotExistUserLoginProfile),
}

var unbindMFADeviceAction = actions.Action{
	Version: protocol.RAMVersion,
	Name:    protocol.ActionUnbindMFADevice,
	Summary: "Always reports that the user has none. Exists for Terraform.",
	Params:  []actions.ParamSpec{userParam},
	Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserMFADevice},
	Handle:  notExistHandler(protocol.CodeEntityNotExistUserMFADevice),
}

// notExistHandler builds the handler of an action on something that Meridian's users never have, such as a login
// profile. It fails with code if the user exists.
func notExistHandler(code string) func(context.Context, *actions.Call) error {
	return userReadHandler(func(_ *actions.Call, _ *store.View, u *storepb.User) error {
		return wire.NewError(code, u.Name)
	})
}

var listUsersAction = actions.Action{
	Version:        protocol.RAMVersion,
	Name:           protocol.ActionListUsers,
	Summary:        "Lists the users, sorted by name.",
	Params:         []actions.ParamSpec{markerParam, maxItemsParam},
	ResponseFields: append(nestFields("Users.User[]", userFields), markerFields...),
	Handle:         scanHandler(listUsers),
}

func listUsers(c *actions.Call, v *store.View) error {
	users, err := v.Users(c.Param(paramMarker), maxItems(c)+1)
	writeMarkerPage(c, "Users", "User", users, (*storepb.User).GetName, func(u *storepb.User) { writeUserFields(c, u) })
	return err
}

func writeUser(c *actions.Call, u *storepb.User) {
	c.Response.Object("User")
	writeUserFields(c, u)
	c.Response.End()
}

func writeUserFields(c *actions.Call, u *storepb.User) {
	resp := c.Response
	resp.Text("UserId", u.Id)
	resp.Text("UserName", u.Name)
	resp.Text("DisplayName", u.DisplayName)
	resp.Text("MobilePhone", u.MobilePhone)
	resp.Text("Email", u.Email)
	resp.Text("Comments", u.Comments)
	resp.Time("CreateDate", time.UnixMilli(u.CreatedMs))
	resp.Time("UpdateDate", time.UnixMilli(u.UpdatedMs))
	resp.Text("LastLoginDate", "")
	resp.Text(actions.ParamStatus, activeStatus(u.Disabled))
	resp.Number("SymmetricRate", int64(u.Rates.GetSymmetric()))
	resp.Number("AsymmetricRate", int64(u.Rates.GetAsymmetric()))
	resp.Number("KeyMakingRate", int64(u.Rates.GetKeyMaking()))
	resp.Number("WriteRate", int64(u.Rates.GetWrites()))
	writeGrants(c, u)
	resp.Text("OriginalUserId", u.OriginalID())
	resp.Text("ImportedFrom", strings.Join(importSources(u), ","))
	c.WritePairing(u.Pairing, u.Pairing.GetHome())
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

var getCallerIdentityAction = actions.Action{
	Version: protocol.STSVersion,
	Name:    protocol.ActionGetCallerIdentity,
	Summary: "Returns the caller's identity.",
	ResponseFields: []actions.ResponseField{
		{Path: "AccountId", Type: "string"},
		{Path: "Arn", Type: "string"},
		{Path: "IdentityType", Type: "string", Note: "Account or RAMUser"},
		{Path: "PrincipalId", Type: "string", Note: "id of the user or the account"},
		{Path: "UserId", Type: "string", Note: "same as PrincipalId"},
		{Path: "Session.Name", Type: "string", Note: "only for a workload's session; Session is Meridian's own"},
		{Path: "Session.Issuer", Type: "string", Note: "only then: the issuer's name"},
		{Path: "Session.Subject", Type: "string", Note: "only then"},
		{Path: "Expiration", Type: "timestamp", Note: "only for a session, or an access key that expires"},
	},
	Handle: handleGetCallerIdentity,
}

func handleGetCallerIdentity(_ context.Context, c *actions.Call) error {
	id := c.Identity
	kind := "RAMUser"
	if id.IsRoot() {
		kind = "Account"
	}
	account := id.Account
	arn := id.ARN
	if id.IsUser() && c.NamesPartner() {
		account = c.NamingOf(id.Pairing).Account
		arn = policy.UserARN(account, id.UserName)
	}
	c.Response.Text("AccountId", account)
	c.Response.Text("Arn", arn)
	c.Response.Text("IdentityType", kind)
	c.Response.Text("PrincipalId", cmp.Or(id.UserID, id.Account))
	c.Response.Text("UserId", cmp.Or(id.UserID, id.Account))
	if s := id.Session; s != nil {
		c.Response.Object("Session")
		c.Response.Text("Name", s.Name)
		c.Response.Text("Issuer", s.Issuer)
		c.Response.Text("Subject", s.Subject)
		c.Response.End()
	}
	if !id.Expires.IsZero() {
		c.Response.Time("Expiration", id.Expires)
	}
	return nil
}
