package actions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster/access"
	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// handleImportUser changes policies first and the user last, so that one which broke off goes on by being repeated.
func handleImportUser(ctx context.Context, c *Call) error {
	if !isTrue(c.value(paramApply)) {
		_, err := c.planImport(ctx)
		return err
	}
	if _, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}, subject{}); err != nil {
		return err
	}
	for c.service.cfg.Now().Sub(c.Arrived) <= Patience {
		commands, err := c.planImport(ctx)
		for i := 0; err == nil && i < len(commands); i++ {
			_, err = c.proposeOwn(ctx, commands[i], subject{})
		}
		if err != errOvertaken { // else the handler would begin anew, with a nonce that is used
			return err
		}
	}
	return wire.Throttled("what this import depends on keeps changing", time.Second)
}

// planImport answers what the parcel would change, and returns the commands for it.
func (c *Call) planImport(ctx context.Context) (commands []*storepb.Command, _ error) {
	err := c.read(ctx, func(v *store.View) error {
		if err := needLevel(v, store.AccessLevel); err != nil {
			return err
		}
		a := &arrival{Call: c, view: v, from: c.value(paramFrom), parcel: new(storepb.Parcel)}
		defer wipeParcel(a.parcel)
		if err := a.open(); err != nil {
			return err
		}
		c.Record.Param(paramUser, a.parcel.User.Name)
		if err := a.plan(); err != nil {
			return err
		}
		c.Answer.Text(paramUser, a.parcel.User.Name)
		c.Answer.Time("ExportDate", time.UnixMilli(a.parcel.MadeMs))
		c.answerTexts("Changes", "Change", a.changes)
		c.answerTexts("LeftOut", "Item", a.leftOut)
		c.answerTexts("Findings", "Finding", a.findings)
		commands = a.commands
		return nil
	})
	return commands, err
}

// arrival holds a parcel against a view.
type arrival struct {
	*Call
	view   *store.View
	from   string
	parcel *storepb.Parcel

	user             *storepb.User // as it will be
	commands         []*storepb.Command
	changes, leftOut []string
	findings         []string // of the linter in the policies as this region gets them, and the Denies that end
}

func (a *arrival) does(format string, args ...any) {
	a.changes = append(a.changes, fmt.Sprintf(format, args...))
}

func (a *arrival) leaves(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(a.leftOut, text) {
		a.leftOut = append(a.leftOut, text)
	}
}

func (a *arrival) open() error {
	if !crypto.ValidRegion(a.from) {
		return wire.Invalid(paramFrom, "it must be lower-case letters, digits and hyphens")
	}
	plaintext, err := a.openMessage(a.view, batch.NewReader(a.Body), crypto.CarriesUser)
	if err != nil {
		return err
	}
	defer plaintext.Wipe()
	if proto.Unmarshal(plaintext, a.parcel) != nil || !wellFormed(a.parcel) {
		return wire.Unreadable("the message holds no user")
	}
	return protorange.Range(a.parcel.ProtoReflect(), func(at protopath.Values) error {
		if m, ok := at.Index(-1).Value.Interface().(protoreflect.Message); ok && len(m.GetUnknown()) > 0 {
			return wire.NewError(protocol.CodeUnsupportedOperation, a.Action.Name, "the user has something that this build does not know; upgrade this region first")
		}
		return nil
	})
}

// wellFormed holds a parcel to what the actions that make users and policies would take.
func wellFormed(p *storepb.Parcel) bool {
	fits := func(spec ParamSpec, value string) bool {
		return (value != "" || !spec.Required) && valueFault(&spec, value) == ""
	}
	u := p.GetUser()
	ok := fits(userParam, u.GetName()) && fits(userParam, u.OriginalID()) &&
		len(u.AccessKeys) <= protocol.MaxAccessKeys+protocol.MaxEndingAccessKeys && len(u.Policies) <= protocol.MaxUserPolicies+len(access.SystemPolicies)
	for _, text := range []string{u.GetDisplayName(), u.GetMobilePhone(), u.GetEmail(), u.GetComments()} {
		ok = ok && fits(userTexts("")[0], text)
	}
	for _, k := range u.GetAccessKeys() {
		ok = ok && access.IsUserKeyID(k.Id) && u.AccessKey(k.Id) == k && access.CheckSecret(p.Secrets[k.Id]) == nil
	}
	for _, at := range u.GetPolicies() {
		named := parcelPolicy(p, at.Name)
		ok = ok && fits(policyNameParam, at.Name) && u.Attachment(at.Name, at.System) == at &&
			(at.System || named.Default() != nil && fits(policyDescriptionParam, named.Description))
	}
	for _, aliases := range p.GetAliases() {
		ok = ok && !slices.ContainsFunc(aliases.GetNames(), func(name string) bool { return !isAliasName(name) })
	}
	return ok && !slices.ContainsFunc(p.GetKeyPolicies(), func(id string) bool { return wholeKeyID.FindString(id) != id })
}

func parcelPolicy(p *storepb.Parcel, name string) *storepb.NamedPolicy {
	for _, named := range p.Policies {
		if named.Name == name {
			return named
		}
	}
	return nil
}

func (a *arrival) plan() error {
	deleted, err := a.view.DeletedUser(a.parcel.User.OriginalID())
	if err != nil {
		return err
	}
	if deleted != nil && !isTrue(a.value(paramRecreate)) {
		a.leaves("the user was deleted here, and stays deleted; --recreate creates it again")
		return nil
	}
	before, err := a.planUser()
	if err != nil {
		return err
	}
	if before == nil {
		a.user.Transfers = proto.CloneOf(deleted).GetTransfers()
	}
	if err := a.planRevision(); err != nil {
		return err
	}
	if err := cmp.Or(a.planAccessKeys(), a.planPolicies()); err != nil {
		return err
	}
	if !proto.Equal(before, a.user) {
		a.user.UpdatedMs = a.Arrived.UnixMilli()
		set := &storepb.SetUser{Name: a.user.Name, Revision: a.user.Revision, User: a.user, Limit: MaxUsers}
		a.commands = append(a.commands, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
	}
	return nil
}

// planUser returns the user as it is. Another one of the same name must not come to the parcel's access keys, nor they to its rights.
func (a *arrival) planUser() (*storepb.User, error) {
	came := a.parcel.User
	now := a.Arrived.UnixMilli()
	first := came.OriginalID()
	before, err := a.view.User(came.Name)
	a.user = proto.CloneOf(before)
	switch {
	case err != nil:
		return nil, err
	case before == nil:
		a.user = &storepb.User{
			Id: newUserID(), FirstId: first, Name: came.Name, CreatedMs: now, Rates: came.Rates,
			DisplayName: came.DisplayName, MobilePhone: came.MobilePhone, Email: came.Email, Comments: came.Comments,
		}
		a.does("the user is made")
	case before.OriginalID() != first:
		return nil, conflict(protocol.CodeEntityAlreadyExistsUser, "User %s of this region is another than that of %s; delete or rename one of them.", came.Name, a.from)
	}
	a.user.AccessKeys = slices.DeleteFunc(a.user.AccessKeys, func(k *storepb.AccessKey) bool { return k.Ended(a.Arrived) })
	if came.Disabled && !a.user.Disabled {
		a.user.Disabled = true
		a.does("the user is disabled, as in %s", a.from)
	} else if a.user.Disabled && !came.Disabled {
		a.leaves("the user stays disabled")
	}
	return before, nil
}

// planRevision rejects an export that is older than one that was imported before. Every export is a write to the user's
// record in its region, so the record's revision orders the exports without a clock.
func (a *arrival) planRevision() error {
	if !hasLevel(a.view, store.PolicyLevel) {
		a.leaves("this region needs feature level %d to recognize an older export, or a policy or user that was removed here: "+
			"check the changes yourself, or run meridian cluster upgrade first", store.PolicyLevel)
		return nil
	}
	transfer := a.user.TransferWith(a.from)
	if a.parcel.User.Revision < transfer.ImportedRevision {
		return conflict(protocol.CodeEntityAlreadyExistsUser,
			"This region has imported a newer export of user %s; export the user again in %s.", a.user.Name, a.from)
	}
	transfer.ImportedRevision = a.parcel.User.Revision
	return nil
}

// toWhom marks such a change, because an export is not authenticated.
func (a *arrival) toWhom() string {
	if a.user.FirstId == "" {
		return protocol.ToLocalUser
	}
	return ""
}

func conflict(code, format string, args ...any) error {
	e := wire.NewError(code, "")
	e.Message = fmt.Sprintf(format, args...)
	return e
}

// planAccessKeys passes on what was withdrawn there, and takes back nothing that was withdrawn here.
func (a *arrival) planAccessKeys() error {
	for _, k := range a.user.AccessKeys {
		came := a.parcel.User.AccessKey(k.Id)
		gone := came == nil && a.parcel.WithAccessKeys && k.ImportedFrom == a.from && k.CreatedMs < a.parcel.MadeMs
		switch {
		case !k.Inactive && (gone || came.GetInactive()):
			k.Inactive = true
			a.does("access key %s is disabled: it no longer works in %s", k.Id, a.from)
		case !k.Inactive && !a.parcel.WithAccessKeys && k.ImportedFrom == a.from:
			a.leaves("access key %s keeps working: an export without access keys does not show whether %s still has it", k.Id, a.from)
		case k.Inactive && came != nil && !came.Inactive:
			a.leaves("access key %s stays disabled", k.Id)
		case !k.Inactive && came == nil && a.parcel.WithAccessKeys && k.ImportedFrom != "" && k.ImportedFrom != a.from:
			a.leaves("access key %s, which %s does not have, came from %s and goes on working", k.Id, a.from, k.ImportedFrom)
		}
	}
	for _, came := range a.parcel.User.AccessKeys {
		if a.user.AccessKey(came.Id) == nil && !came.Ended(a.Arrived) {
			if err := a.planAccessKey(came); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *arrival) planAccessKey(came *storepb.AccessKey) error {
	k := &storepb.AccessKey{Id: came.Id, Inactive: came.Inactive, OnlyV3: came.OnlyV3, CreatedMs: came.CreatedMs, ExpiresMs: came.ExpiresMs, ImportedFrom: a.from}
	owner, spent, err := a.view.Owner(k.Id)
	switch {
	case err != nil:
	case owner != nil:
		err = conflict(protocol.CodeEntityAlreadyExistsUser, "Access key %s is that of user %s in this region; give the user one name in both.", k.Id, owner.Name)
	case spent:
		a.leaves("access key %s was deleted here, and stays so", k.Id)
	case addAccessKey(a.user, k) != nil:
		a.leaves("access key %s: the user has as many as it may; delete one and import again", k.Id)
	default:
		a.does("access key %s is added (%s)%s", k.Id, statusWord(k.Inactive), a.toWhom())
		k.Wrapped, err = a.service.cfg.Backend.Wrap(crypto.AccessKeyOf(a.service.cfg.RegionID, a.user.Id, k.Id), a.parcel.Secrets[k.Id])
	}
	return err
}
