package api

// Clients store a key's ARN beside its ciphertexts. These tests send the first region's ARNs to the second region for
// decryption, after the first has stopped holding the key or has left the pair.

import (
	"testing"

	"meridian/cluster/protocol"
)

const storedScheme = "RSAES_OAEP_SHA_256"

// storedFixture has ciphertexts of the first region under alias/pay and alias/rsa. Both regions hold these keys.
type storedFixture struct {
	*failoverFixture
	key, blob       string
	rsaKey, rsaBlob string
}

func newStoredFixture(t *testing.T, isPaired bool) *storedFixture {
	first := newPeer(t, regionA, Limits{})
	second := asPeer(t, newHarnessOf(t, Limits{}, regionB, otherAccount))
	f := &storedFixture{
		key:    first.newKeyWithAlias(t, "alias/pay", nil),
		rsaKey: first.newKeyWithAlias(t, "alias/rsa", params{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"}),
	}
	f.blob = first.encrypt(t, f.key, "one")
	request := fields{"KeyId": f.rsaKey, "Plaintext": b64("one"), "EncryptionAlgorithm": storedScheme}
	f.rsaBlob = first.okAWS(t, "Encrypt", request).text("CiphertextBlob")
	if isPaired {
		f.failoverFixture = newFailoverFixtureOf(t, first, second)
		return f
	}
	f.failoverFixture = &failoverFixture{lost: first, partner: second}
	f.local = second.newKeyWithAlias(t, "alias/local", nil)
	link(t, first, second)
	f.changeKeys(t, first, "ReplicateKey", params{"Region": regionB})
	return f
}

func (f *storedFixture) changeKeys(t *testing.T, in *peer, action string, p params) {
	t.Helper()
	in.ok(t, action, with(p, "KeyId", f.key))
	in.ok(t, action, with(p, "KeyId", f.rsaKey))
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
			f.lost.down.Store(true)
			f.changeKeys(t, f.partner, "UpdatePrimaryRegion", params{"Region": regionB, "Lost": regionA})
		}},
		{name: "removal", leave: func(t *testing.T, f *storedFixture) {
			f.changeKeys(t, f.partner, "UpdatePrimaryRegion", params{"Region": regionB})
			f.changeKeys(t, f.partner, "RemoveKeyReplica", params{"Region": regionA})
		}},
		{name: "takeover", isPaired: true, keepsName: true, leave: func(t *testing.T, f *storedFixture) {
			f.takeOver(t, f.partner)
		}},
		{name: "unpair", isPaired: true, leave: func(t *testing.T, f *storedFixture) {
			f.unpair(t, f.partner)
		}},
		{name: "another partner", isPaired: true, leave: func(t *testing.T, f *storedFixture) {
			f.unpair(t, f.partner)
			third := newPeer(t, regionC, Limits{})
			link(t, f.partner, third)
			f.partner.ok(t, "PairRegion", params{"Region": regionC, "Account": third.account, "Generation": "9"})
			third.ok(t, "PairRegion", params{"Region": regionB, "Account": otherAccount, "Generation": "9"})
			next := failoverFixture{lost: third, partner: f.partner}
			next.settle(t)
			third.okAWS(t, "Decrypt", fields{"KeyId": f.lost.arnInAWS("alias/pay"), "CiphertextBlob": f.blob})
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
	user := f.partner.newUser(t, allow("kms:*", "*"))
	destination := f.partner.arnInAWS("alias/local")
	for _, stored := range []struct{ resource, key, blob, algorithm string }{
		{"alias/pay", f.key, f.blob, "SYMMETRIC_DEFAULT"},
		{"key/" + f.key, f.key, f.blob, "SYMMETRIC_DEFAULT"},
		{"alias/rsa", f.rsaKey, f.rsaBlob, storedScheme},
		{"key/" + f.rsaKey, f.rsaKey, f.rsaBlob, storedScheme},
	} {
		arn := f.lost.arnInAWS(stored.resource)
		keyARN := f.lost.arnInAWS("key/" + stored.key)
		for _, signedFor := range []string{regionA, regionB} {
			user.callAWSFor(t, signedFor, "Decrypt", fields{
				"KeyId": arn, "CiphertextBlob": stored.blob, "EncryptionAlgorithm": stored.algorithm,
			}).has(t, params{"KeyId": keyARN, "Plaintext": b64("one")})
			user.callAWSFor(t, signedFor, "ReEncrypt", fields{
				"SourceKeyId": arn, "CiphertextBlob": stored.blob, "SourceEncryptionAlgorithm": stored.algorithm,
				"DestinationKeyId": destination,
			}).has(t, params{"SourceKeyId": keyARN})
		}
	}
	user.failsAWS(t, "DryRunOperationException", "Decrypt", fields{
		"KeyId": f.lost.arnInAWS("alias/pay"), "DryRun": true, "DryRunModifiers": []string{"IGNORE_CIPHERTEXT"},
	})
	user.ok(t, "ReEncrypt", params{
		"SourceKeyId": f.lost.arn("alias/pay"), "CiphertextBlob": f.blob, "DestinationKeyId": f.local,
	})
}

func (f *storedFixture) wantOtherKeysRejected(t *testing.T) {
	for _, test := range []struct{ resource, blob, want string }{
		{"alias/rsa", f.blob, "IncorrectKeyException"},
		{"alias/local", f.blob, "IncorrectKeyException"},
		{"alias/absent", f.blob, "NotFoundException"},
		{"alias/local", f.partner.encrypt(t, f.local, "x"), "NotFoundException"},
		{"alias/pay", "AA==", "InvalidCiphertextException"},
	} {
		request := fields{"KeyId": f.lost.arnInAWS(test.resource), "CiphertextBlob": test.blob}
		f.partner.failsAWS(t, test.want, "Decrypt", request)
	}
}

// wantPoliciesApplied checks that a caller cannot evade a policy by using a key's ARN from the other region. The policy
// names the key by its ARN in the second region, and the requests use ARNs of the first. A denied caller must also not
// learn which aliases exist, or which of them point to replicated keys.
func (f *storedFixture) wantPoliciesApplied(t *testing.T) {
	denied := f.partner.newUser(t, allow("kms:*", "*"), deny("kms:*", f.partner.arn("key/"+f.key)))
	request := fields{"KeyId": f.lost.arnInAWS("alias/pay"), "CiphertextBlob": f.blob}
	denied.failsAWS(t, "AccessDeniedException", "Decrypt", request)

	limited := f.partner.newUser(t, allow("kms:*", f.partner.arn("key/"+f.key)))
	limited.okAWS(t, "Decrypt", request)
	for _, alias := range []string{"alias/rsa", "alias/local", "alias/absent", protocol.FirstAlias} {
		arn := f.lost.arnInAWS(alias)
		limited.failsAWS(t, "AccessDeniedException", "Decrypt", fields{"KeyId": arn, "CiphertextBlob": f.blob})
		limited.failsAWS(t, "AccessDeniedException", "Decrypt", fields{
			"KeyId": arn, "CiphertextBlob": f.rsaBlob, "EncryptionAlgorithm": storedScheme,
		})
	}
}

func (f *storedFixture) wantNoEncryption(t *testing.T) {
	arn := f.lost.arnInAWS("alias/pay")
	f.partner.failsAWS(t, "NotFoundException", "Encrypt", fields{"KeyId": arn, "Plaintext": b64("x")})
	f.partner.failsAWS(t, "NotFoundException", "ReEncrypt", fields{
		"SourceKeyId": arn, "CiphertextBlob": f.blob, "DestinationKeyId": arn,
	})
}

// Each of two paired regions has its own key with the name alias/default. The second region ends the pairing, and then
// gets requests with the first region's ARN of that alias. The ARN must still select the first region's key: Decrypt
// accepts that key's ciphertext, and rejects one of the second region's own default key.
func TestStoredARNOfThePartnersDefaultAliasOutlivesThePair(t *testing.T) {
	f := newFailoverFixture(t)
	request := fields{
		"KeyId":          f.lost.arnInAWS(protocol.FirstAlias),
		"CiphertextBlob": f.lost.encrypt(t, f.lostDefault, "one"),
	}
	f.unpair(t, f.partner)
	f.partner.okAWS(t, "Decrypt", request).has(t, params{"Plaintext": b64("one")})
	request["CiphertextBlob"] = f.partner.encrypt(t, f.ownDefault, "two")
	f.partner.failsAWS(t, "IncorrectKeyException", "Decrypt", request)
}

// A dry run of Decrypt without a ciphertext selects its key by the ARN alone. This ARN names the partner region, but
// its alias points to a key that is not replicated there. The error must say so.
func TestStoredARNOfThePartnerCannotSelectAnUnpairedKey(t *testing.T) {
	f := newFailoverFixture(t)
	r := f.partner.failsAWS(t, "NotFoundException", "Decrypt", fields{
		"KeyId": f.lost.arnInAWS("alias/local"), "DryRun": true, "DryRunModifiers": []string{"IGNORE_CIPHERTEXT"},
	})
	says(t, r, "names no key that is paired with this region")
}

// A region declares its partner lost and takes over its keys. It then ends the pairing, and creates a key with an
// alias. Clients may still address the lost region, so Decrypt must accept an ARN that combines the lost region with
// the new alias.
func TestSurvivorDecryptsWithAKeyThatItsFormerPartnerNeverHeld(t *testing.T) {
	f := newFailoverFixture(t)
	f.takeOver(t, f.partner)
	f.unpair(t, f.partner)
	blob := f.partner.encrypt(t, f.partner.newKeyWithAlias(t, "alias/later", nil), "one")
	f.partner.okAWS(t, "Decrypt", fields{"KeyId": f.lost.arnInAWS("alias/later"), "CiphertextBlob": blob})
}
