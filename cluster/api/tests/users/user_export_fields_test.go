package users_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster/access/oidc"
	"meridian/cluster/api/tests/apitest"
	"meridian/store"
	"meridian/store/storepb"
)

// notImported lists the fields that ImportUser sets by itself, or leaves out. It must copy all others.
var notImported = map[protoreflect.Name]string{
	"User":          "id first_id created_ms updated_ms revision rights_changed transfers detached pairing grants",
	"AccessKey":     "wrapped exported_to imported_from changed revocations created_by catch_up",
	"Attachment":    "attached_ms imported_from",
	"NamedPolicy":   "created_ms updated_ms revision imported_revision pairing",
	"PolicyVersion": "created_ms imported_from",
	"Issuer":        "revision removed",
	"KeySet":        "mac",
	"IssuerKey":     "mac",
}

// wantImported compares a record with its imported copy. It notes in isSet which fields of the original have a value.
func wantImported(t *testing.T, original, imported protoreflect.Message, isSet map[protoreflect.FullName]bool) {
	for i := range original.Descriptor().Fields().Len() {
		field := original.Descriptor().Fields().Get(i)
		if slices.Contains(strings.Fields(notImported[original.Descriptor().Name()]), string(field.Name())) {
			continue
		}
		isSet[field.FullName()] = isSet[field.FullName()] || original.Has(field)
		want, got := original.Get(field), imported.Get(field)
		switch {
		case field.Message() != nil && !field.IsList():
			wantImported(t, want.Message(), got.Message(), isSet)
		case field.Message() != nil && want.List().Len() == got.List().Len():
			for j := range want.List().Len() {
				wantImported(t, want.List().Get(j).Message(), got.List().Get(j).Message(), isSet)
			}
		case !want.Equal(got):
			t.Errorf("%s is %v after the import, want %v", field.FullName(), got, want)
		}
	}
}

// userRecords returns a user, its first policy, and the region's first issuer.
func userRecords(
	t *testing.T, h *apitest.Harness, name string,
) (u *storepb.User, p *storepb.NamedPolicy, i *storepb.Issuer) {
	err := h.View(func(v *store.View) error {
		users, errUsers := v.Users(name, 1)
		policies, errPolicies := v.NamedPolicies("", 1)
		issuers, errIssuers := v.Issuers()
		u, p, i = proto.CloneOf(users[0]), proto.CloneOf(policies[0]), proto.CloneOf(issuers[0])
		return errors.Join(errUsers, errPolicies, errIssuers)
	})
	if err != nil {
		t.Fatal(err)
	}
	return u, p, i
}

func TestImportedUserHasEveryField(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	user := j.Here.Root()
	w := j.Here.NewWorkload(t, apitest.AnyPod)
	user.User = w.User
	user.OK(t, "AddUserTrust", w.Named("Subject", "-", "Claims", `["a=b", "sub=`+apitest.AnyPod+`"]`))
	user.NewAccessKey(t)
	u, p, issuer := userRecords(t, j.Here, user.User)
	u.DisplayName = "Ann"
	u.MobilePhone = "86-1"
	u.Email = "ann@ci.test"
	u.Comments = "comments"
	u.Rates = &storepb.Rates{Symmetric: 1, Asymmetric: 2, KeyMaking: 3, Writes: 4}
	u.Policies = append(u.Policies, &storepb.Attachment{Name: "AliyunKMSReadOnlyAccess", System: true})
	u.AccessKeys = u.AccessKeys[1:] // without the workload's first trust, which has no claims
	trusted, signing := u.AccessKeys[0], u.AccessKeys[1]
	trusted.Trust.SessionsEndedMs = 5
	trusted.Trust.DeniedSubjects = []string{apitest.OtherSubject}
	signing.Inactive = true
	signing.OnlyV3 = true
	signing.ExpiresMs = j.Here.Clock.Now().Add(time.Hour).UnixMilli()
	p.Description = "description"
	issuer.NameClaim = "email"
	proto.Merge(issuer.KeySet, &storepb.KeySet{
		Url: "https://ci.test", Discovery: true, Ca: "ca", FetchedMs: 6, Suspended: true,
	})
	if err := oidc.SetMACs(j.Here.Region, issuer); err != nil {
		t.Fatal(err)
	}
	j.Here.ApplyAll(t, []*storepb.Command{
		{Body: &storepb.Command_SetUser{SetUser: &storepb.SetUser{Name: u.Name, Revision: u.Revision, User: u}}},
		{Body: &storepb.Command_SetNamedPolicy{
			SetNamedPolicy: &storepb.SetNamedPolicy{Name: p.Name, Revision: p.Revision, Policy: p},
		}},
		{Body: &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: issuer}}},
	})
	j.Carry(t, user)

	farUser, farPolicy, farIssuer := userRecords(t, j.There, user.User)
	// The access key that holds a trust is new in each region, and the import adds it last.
	u.AccessKeys = []*storepb.AccessKey{signing, {Trust: trusted.Trust}}
	farUser.AccessKeys[1] = &storepb.AccessKey{Trust: farUser.AccessKeys[1].Trust}
	// An export omits the trusts of a disabled user, so this field is left to the tests of revocations.
	isSet := map[protoreflect.FullName]bool{"meridian.store.User.disabled": true}
	wantImported(t, u.ProtoReflect(), farUser.ProtoReflect(), isSet)
	wantImported(t, p.ProtoReflect(), farPolicy.ProtoReflect(), isSet)
	wantImported(t, issuer.ProtoReflect(), farIssuer.ProtoReflect(), isSet)
	for name, hasValue := range isSet {
		if !hasValue {
			t.Errorf("%s is always zero: set it in this test, or list it in notImported", name)
		}
	}
}
