package users_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// forge encrypts an arbitrary plaintext for the destination region. Anyone can do that, because it takes only that
// region's public transport key.
func forge(t testing.TB, j *apitest.UserTransfer, purpose crypto.TransferPurpose, plaintext []byte) params {
	transfer := crypto.TransferContext{From: apitest.RegionID, To: apitest.FarRegion, Version: 1, Purpose: purpose}
	message, err := public(t, j).Seal(transfer, plaintext)
	if err != nil {
		t.Fatal(err)
	}
	return j.Bundle(message)
}

// validBundle builds a valid export of a user, edits it with the given function, and returns its plaintext.
func validBundle(t testing.TB, change func(*storepb.Parcel)) []byte {
	id, secret := access.NewAccessKey()
	version := &storepb.PolicyVersion{Number: 1, Document: apitest.Document(apitest.Allow("kms:*", apitest.KMSARN+"key/*"))}
	p := &storepb.Parcel{
		Account:        apitest.Account,
		WithAccessKeys: true,
		Secrets:        map[string][]byte{id: secret},
		User: &storepb.User{
			Id:         "1",
			Name:       "app",
			AccessKeys: []*storepb.AccessKey{{Id: id}},
			Policies:   []*storepb.Attachment{{Name: "p"}},
		},
		Policies: []*storepb.NamedPolicy{{Name: "p", DefaultVersion: 1, Versions: []*storepb.PolicyVersion{version}}},
	}
	change(p)
	b, err := proto.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// ImportUser rejects a message that is truncated, or that was encrypted for moving data keys. It also rejects one that
// is presented with the wrong source region, or the wrong version of the destination's transport key. Conversely,
// ImportDataKeys rejects the export of a user.
func TestUserExportIsBoundToItsPurposeSourceAndTransportKey(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	const unreadable = protocol.CodeParseRequestParameterException
	plaintext := validBundle(t, func(*storepb.Parcel) {})
	good := forge(t, j, crypto.CarriesUser, plaintext)
	j.There.Fails(t, unreadable, "ImportUser", forge(t, j, crypto.CarriesDataKeys, plaintext))
	// If this were accepted, a caller with kms:Decrypt could read the secrets in the user's export.
	j.There.Fails(t, unreadable, "ImportDataKeys", good)
	j.There.Fails(t, unreadable, "ImportUser", apitest.With(good, "From", "eu-1"))
	j.There.Fails(t, unreadable, "ImportUser", apitest.With(good, apitest.RowsParam, good[apitest.RowsParam][:100]))
	j.There.Fails(t, protocol.CodeInvalidParameter, "ImportUser", apitest.With(good, "TransportKeyVersion", "2"))
}

func TestInvalidUserExportImportsNothing(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	const unreadable = protocol.CodeParseRequestParameterException
	const malformed = protocol.CodeMalformedPolicyDocument
	// policyOfSize adds a policy to the exported user. The policy has the given size once the import has rewritten its
	// ARN for the destination region.
	policyOfSize := func(bytes int) func(*storepb.Parcel) {
		return func(p *storepb.Parcel) {
			format := apitest.Document(`{"Action":"kms:*","Effect":"Allow","Resource":["` + apitest.KMSARN + `alias/%s"]}`)
			padding := bytes - len(format) + len("%s") - len(apitest.FarARN) + len(apitest.KMSARN)
			p.Policies[0].Versions[0].Document = fmt.Sprintf(format, strings.Repeat("x", padding))
		}
	}
	for name, test := range map[string]struct {
		code   string
		change func(*storepb.Parcel)
	}{
		"no user":             {unreadable, func(p *storepb.Parcel) { p.User = nil }},
		"an invalid name":     {unreadable, func(p *storepb.Parcel) { p.User.Name = "a/b" }},
		"a control character": {unreadable, func(p *storepb.Parcel) { p.User.Comments = "\x1b" }},
		"a missing secret":    {unreadable, func(p *storepb.Parcel) { p.Secrets = nil }},
		"a missing policy":    {unreadable, func(p *storepb.Parcel) { p.Policies = nil }},
		"a duplicate access key": {unreadable, func(p *storepb.Parcel) {
			p.User.AccessKeys = slices.Repeat(p.User.AccessKeys, 2)
		}},
		"root's access key": {unreadable, func(p *storepb.Parcel) {
			p.User.AccessKeys[0].Id = apitest.AccessKey
			p.Secrets[apitest.AccessKey] = []byte(apitest.Secret)
		}},
		"an unknown system policy": {protocol.CodeEntityNotExistPolicy, func(p *storepb.Parcel) {
			p.User.Policies[0].System = true
		}},
		"an empty policy":    {malformed, func(p *storepb.Parcel) { p.Policies[0].Versions[0].Document = "{}" }},
		"too large a policy": {malformed, policyOfSize(protocol.MaxPolicyBytes + 1)},
		"an unknown field": {protocol.CodeUnsupportedOperation, func(p *storepb.Parcel) {
			// These bytes encode the protobuf field 127 with the value 1.
			p.User.AccessKeys[0].ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			j.There.Fails(t, test.code, "ImportUser", forge(t, j, crypto.CarriesUser, validBundle(t, test.change)))
			j.There.Fails(t, protocol.CodeEntityNotExistPolicy, "GetPolicy",
				params{"PolicyName": "p", "PolicyType": "Custom"})
		})
	}

	// A policy of exactly the maximum size is accepted.
	largest := validBundle(t, policyOfSize(protocol.MaxPolicyBytes))
	j.There.OK(t, "ImportUser", forge(t, j, crypto.CarriesUser, largest))
}

// The decrypted export holds a complete, valid user, followed by a byte that is not valid protobuf.
func TestUserExportWithAMalformedEndIsRejected(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	valid := validBundle(t, func(*storepb.Parcel) {})
	malformed := forge(t, j, crypto.CarriesUser, append(slices.Clone(valid), 0xff))
	j.There.FailsSaying(t, protocol.CodeParseRequestParameterException, "contains no user", "ImportUser", malformed)
	j.There.Fails(t, protocol.CodeEntityNotExistUser, "GetUser", params{"UserName": "app"})
	j.There.OK(t, "ImportUser", forge(t, j, crypto.CarriesUser, valid))
}

// FuzzParcel checks that no content of a user's export causes an internal error in ImportUser.
func FuzzParcel(f *testing.F) {
	f.Add(validBundle(f, func(*storepb.Parcel) {}))
	f.Add(validBundle(f, func(p *storepb.Parcel) {
		p.Policies[0].Versions[0].Document = apitest.Document(apitest.Deny("kms:*",
			apitest.KMSARN+"key/"+apitest.AbsentKey))
		p.Aliases = map[string]*storepb.Aliases{apitest.AbsentKey: {Names: []string{"alias/a"}}}
		p.KeyPolicies = []string{apitest.AbsentKey}
	}))
	j := apitest.NewUserTransfer(f)
	f.Fuzz(func(t *testing.T, plaintext []byte) {
		plan := apitest.With(forge(t, j, crypto.CarriesUser, plaintext), "Apply", "-")
		if r := j.There.Call(t, "ImportUser", plan); r.Status >= 500 {
			t.Errorf("got %d %s, want a status below 500", r.Status, r.Raw)
		}
	})
}
