package pairs_test

import (
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

const storedScheme = "RSAES_OAEP_SHA_256"

// storedFixture has ciphertexts of the first region under alias/pay and alias/rsa. Both regions hold these keys.
type storedFixture struct {
	*apitest.FailoverFixture
	key, blob       string
	rsaKey, rsaBlob string
}

func newStoredFixture(t *testing.T, isPaired bool) *storedFixture {
	first := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	second := apitest.AsPeer(t, apitest.NewHarnessOf(t, api.Limits{}, apitest.RegionB, apitest.OtherAccount))
	f := &storedFixture{
		key:    first.NewKeyWithAlias(t, "alias/pay", nil),
		rsaKey: first.NewKeyWithAlias(t, "alias/rsa", params{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"}),
	}
	f.blob = first.Encrypt(t, f.key, "one")
	request := apitest.Fields{"KeyId": f.rsaKey, "Plaintext": apitest.B64("one"), "EncryptionAlgorithm": storedScheme}
	f.rsaBlob = first.OkAWS(t, "Encrypt", request).Text("CiphertextBlob")
	if isPaired {
		f.FailoverFixture = apitest.NewFailoverFixtureOf(t, first, second)
		return f
	}
	f.FailoverFixture = &apitest.FailoverFixture{Lost: first, Partner: second}
	f.Local = second.NewKeyWithAlias(t, "alias/local", nil)
	apitest.Link(t, first, second)
	f.changeKeys(t, first, "ReplicateKey", params{"Region": apitest.RegionB})
	return f
}

func (f *storedFixture) changeKeys(t *testing.T, in *apitest.Peer, action string, p params) {
	t.Helper()
	in.OK(t, action, apitest.With(p, "KeyId", f.key))
	in.OK(t, action, apitest.With(p, "KeyId", f.rsaKey))
}

// Clients have stored key ARNs that name region a beside their ciphertexts. In each case, region a stops being the
// keys' primary region, or stops being paired with region b. Region b must still decrypt with those ARNs, and apply the
// caller's policies. It accepts them for encryption only if it has declared region a lost and taken over its keys.
func TestStoredARNsOutliveTheirRegion(t *testing.T) {
	for _, test := range []struct {
		name      string
		isPaired  bool
		keepsName bool // region b must serve every request that is addressed to region a, not only decryption
		leave     func(*testing.T, *storedFixture)
	}{
		{name: "promotion", leave: func(t *testing.T, f *storedFixture) {
			f.Lost.Down.Store(true)
			f.changeKeys(t, f.Partner, "UpdatePrimaryRegion", params{"Region": apitest.RegionB, "Lost": apitest.RegionA})
		}},
		{name: "removal", leave: func(t *testing.T, f *storedFixture) {
			f.changeKeys(t, f.Partner, "UpdatePrimaryRegion", params{"Region": apitest.RegionB})
			f.changeKeys(t, f.Partner, "RemoveKeyReplica", params{"Region": apitest.RegionA})
		}},
		{name: "takeover", isPaired: true, keepsName: true, leave: func(t *testing.T, f *storedFixture) {
			takeOver(t, f.FailoverFixture, f.Partner)
		}},
		{name: "unpair", isPaired: true, leave: func(t *testing.T, f *storedFixture) {
			unpair(t, f.FailoverFixture, f.Partner)
		}},
		{name: "another partner", isPaired: true, leave: func(t *testing.T, f *storedFixture) {
			unpair(t, f.FailoverFixture, f.Partner)
			third := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
			apitest.Link(t, f.Partner, third)
			f.Partner.OK(t, "PairRegion", params{"Region": apitest.RegionC, "Account": third.Account, "Generation": "9"})
			third.OK(t, "PairRegion", params{"Region": apitest.RegionB, "Account": apitest.OtherAccount, "Generation": "9"})
			next := apitest.FailoverFixture{Lost: third, Partner: f.Partner}
			next.Settle(t)
			third.OkAWS(t, "Decrypt", apitest.Fields{"KeyId": f.Lost.ARNInAWS("alias/pay"), "CiphertextBlob": f.blob})
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newStoredFixture(t, test.isPaired)
			test.leave(t, f)
			f.wantDecryption(t)
			f.wantOtherKeysRejected(t)
			f.wantPoliciesApplied(t)
			if !test.keepsName {
				f.wantNoEncryption(t)
			}
		})
	}
}

func (f *storedFixture) wantDecryption(t *testing.T) {
	user := f.Partner.NewUser(t, apitest.Allow("kms:*", "*"))
	destination := f.Partner.ARNInAWS("alias/local")
	for _, stored := range []struct{ resource, key, blob, algorithm string }{
		{"alias/pay", f.key, f.blob, "SYMMETRIC_DEFAULT"},
		{"key/" + f.key, f.key, f.blob, "SYMMETRIC_DEFAULT"},
		{"alias/rsa", f.rsaKey, f.rsaBlob, storedScheme},
		{"key/" + f.rsaKey, f.rsaKey, f.rsaBlob, storedScheme},
	} {
		arn := f.Lost.ARNInAWS(stored.resource)
		keyARN := f.Lost.ARNInAWS("key/" + stored.key)
		for _, signedFor := range []string{apitest.RegionA, apitest.RegionB} {
			callAWSFor(t, user, signedFor, "Decrypt", apitest.Fields{
				"KeyId": arn, "CiphertextBlob": stored.blob, "EncryptionAlgorithm": stored.algorithm,
			}).Has(t, params{"KeyId": keyARN, "Plaintext": apitest.B64("one")})
			callAWSFor(t, user, signedFor, "ReEncrypt", apitest.Fields{
				"SourceKeyId": arn, "CiphertextBlob": stored.blob, "SourceEncryptionAlgorithm": stored.algorithm,
				"DestinationKeyId": destination,
			}).Has(t, params{"SourceKeyId": keyARN})
		}
	}
	user.FailsAWS(t, "DryRunOperationException", "Decrypt", apitest.Fields{
		"KeyId": f.Lost.ARNInAWS("alias/pay"), "DryRun": true, "DryRunModifiers": []string{"IGNORE_CIPHERTEXT"},
	})
	user.OK(t, "ReEncrypt", params{
		"SourceKeyId": f.Lost.ARN("alias/pay"), "CiphertextBlob": f.blob, "DestinationKeyId": f.Local,
	})
}

func (f *storedFixture) wantOtherKeysRejected(t *testing.T) {
	for _, test := range []struct{ resource, blob, want string }{
		{"alias/rsa", f.blob, "IncorrectKeyException"},
		{"alias/local", f.blob, "IncorrectKeyException"},
		{"alias/absent", f.blob, "NotFoundException"},
		{"alias/local", f.Partner.Encrypt(t, f.Local, "x"), "NotFoundException"},
		{"alias/pay", "AA==", "InvalidCiphertextException"},
	} {
		request := apitest.Fields{"KeyId": f.Lost.ARNInAWS(test.resource), "CiphertextBlob": test.blob}
		f.Partner.FailsAWS(t, test.want, "Decrypt", request)
	}
}

// wantPoliciesApplied checks that a caller cannot evade a policy by using a key's ARN from the other region. The policy
// names the key by its ARN in the second region, and the requests use ARNs of the first. A denied caller must also not
// learn which aliases exist, or which of them point to replicated keys.
func (f *storedFixture) wantPoliciesApplied(t *testing.T) {
	denied := f.Partner.NewUser(t, apitest.Allow("kms:*", "*"), apitest.Deny("kms:*", f.Partner.ARN("key/"+f.key)))
	request := apitest.Fields{"KeyId": f.Lost.ARNInAWS("alias/pay"), "CiphertextBlob": f.blob}
	denied.FailsAWS(t, "AccessDeniedException", "Decrypt", request)

	limited := f.Partner.NewUser(t, apitest.Allow("kms:*", f.Partner.ARN("key/"+f.key)))
	limited.OkAWS(t, "Decrypt", request)
	for _, alias := range []string{"alias/rsa", "alias/local", "alias/absent", protocol.FirstAlias} {
		arn := f.Lost.ARNInAWS(alias)
		limited.FailsAWS(t, "AccessDeniedException", "Decrypt", apitest.Fields{"KeyId": arn, "CiphertextBlob": f.blob})
		limited.FailsAWS(t, "AccessDeniedException", "Decrypt", apitest.Fields{
			"KeyId": arn, "CiphertextBlob": f.rsaBlob, "EncryptionAlgorithm": storedScheme,
		})
	}
}

func (f *storedFixture) wantNoEncryption(t *testing.T) {
	arn := f.Lost.ARNInAWS("alias/pay")
	f.Partner.FailsAWS(t, "NotFoundException", "Encrypt", apitest.Fields{"KeyId": arn, "Plaintext": apitest.B64("x")})
	f.Partner.FailsAWS(t, "NotFoundException", "ReEncrypt", apitest.Fields{
		"SourceKeyId": arn, "CiphertextBlob": f.blob, "DestinationKeyId": arn,
	})
}

// Each of two paired regions has its own key with the name alias/default. The second region ends the pairing, and then
// gets requests with the first region's ARN of that alias. The ARN must still select the first region's key: Decrypt
// accepts that key's ciphertext, and rejects one of the second region's own default key.
func TestStoredARNOfThePartnersDefaultAliasOutlivesThePair(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	request := apitest.Fields{
		"KeyId":          f.Lost.ARNInAWS(protocol.FirstAlias),
		"CiphertextBlob": f.Lost.Encrypt(t, f.LostDefault, "one"),
	}
	unpair(t, f, f.Partner)
	f.Partner.OkAWS(t, "Decrypt", request).Has(t, params{"Plaintext": apitest.B64("one")})
	request["CiphertextBlob"] = f.Partner.Encrypt(t, f.OwnDefault, "two")
	f.Partner.FailsAWS(t, "IncorrectKeyException", "Decrypt", request)
}

// A dry run of Decrypt without a ciphertext selects its key by the ARN alone. This ARN names the partner region, but
// its alias points to a key that is not replicated there. The error must say so.
func TestStoredARNOfThePartnerCannotSelectAnUnpairedKey(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	r := f.Partner.FailsAWS(t, "NotFoundException", "Decrypt", apitest.Fields{
		"KeyId": f.Lost.ARNInAWS("alias/local"), "DryRun": true, "DryRunModifiers": []string{"IGNORE_CIPHERTEXT"},
	})
	apitest.Says(t, r, "names no key that is paired with this region")
}

// A region declares its partner lost and takes over its keys. It then ends the pairing, and creates a key with an
// alias. Clients may still address the lost region, so Decrypt must accept an ARN that combines the lost region with
// the new alias.
func TestSurvivorDecryptsWithAKeyThatItsFormerPartnerNeverHeld(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	takeOver(t, f, f.Partner)
	unpair(t, f, f.Partner)
	blob := f.Partner.Encrypt(t, f.Partner.NewKeyWithAlias(t, "alias/later", nil), "one")
	f.Partner.OkAWS(t, "Decrypt", apitest.Fields{"KeyId": f.Lost.ARNInAWS("alias/later"), "CiphertextBlob": blob})
}
