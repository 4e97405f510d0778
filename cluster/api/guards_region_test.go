package api

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

const (
	rightContext     = `{"app":"pay"}`
	wrongContext     = `{"app":"other"}`
	rsaOAEP          = "RSAES_OAEP_SHA_256"
	materialLifetime = time.Minute
)

// keyKind is the spec and usage of the key that a request under test needs. The type guardedPath describes such a
// request.
type keyKind struct{ spec, usage string }

var (
	symmetricKind = keyKind{spec: "Aliyun_AES_256", usage: usageEncrypt}
	rsaKind       = keyKind{spec: "RSA_2048", usage: usageEncrypt}
	signingKind   = keyKind{spec: "EC_P256", usage: usageSign}
	agreementKind = keyKind{spec: "EC_P256", usage: crypto.UsageKeyAgreement}
	macKind       = keyKind{spec: "HMAC_256", usage: crypto.UsageMAC}
)

// placeholders maps names such as $KEY to their values in a request.
type placeholders = map[string]string

// guardRegion is the fixture for one test case (a guardCase), which checks that a request is rejected under some
// condition.
type guardRegion struct {
	*harness
	caller *harness // a user that starts with every permission
	// The keys whose use the test expects to be rejected. Their material is imported, so that a case can let it expire.
	guarded   map[keyKind]placeholders
	spare     map[keyKind]placeholders // keys that stay usable, for a request's second key and a batch's other items
	common    placeholders             // values that do not depend on the guarded key
	transport []byte                   // the public key under which other regions send data keys here
	messages  map[exportShape][]byte   // a cache for the method exportedMessage
}

// exportShape describes the contents of a message from ExportDataKeys.
type exportShape struct {
	carries string
	rows    int
}

func newGuardRegion(t *testing.T) *guardRegion {
	h := newHarness(t, Limits{})
	h.ok(t, "RotateTransportKey", nil)
	r := &guardRegion{
		harness:   h,
		caller:    h.newUser(t, allow("*", "*")),
		guarded:   map[keyKind]placeholders{},
		spare:     map[keyKind]placeholders{},
		transport: unb64(t, h.ok(t, "GetTransportKey", nil).text("PublicKey")),
		messages:  map[exportShape][]byte{},
	}
	for _, kind := range []keyKind{symmetricKind, rsaKind, signingKind, agreementKind, macKind} {
		r.guarded[kind] = r.placeholdersOf(t, kind, r.newExpiringKey(t, kind))
	}
	for _, kind := range []keyKind{symmetricKind, rsaKind} {
		r.spare[kind] = r.placeholdersOf(t, kind, h.newKeyOf(t, kind.spec, kind.usage))
	}
	r.common = placeholders{
		"$SPARE_KEY":   r.spare[symmetricKind]["$KEY"],
		"$SPARE_BLOB":  r.spare[symmetricKind]["$BLOB"],
		"$RSA_KEY":     r.spare[rsaKind]["$KEY"],
		"$RSA_VERSION": r.spare[rsaKind]["$VERSION"],
		"$RSA_BLOB":    r.spare[rsaKind]["$BLOB"],
		"$RECIPIENT":   testPublicKey(t),
		"$PEER":        b64(string(mustGenerate(t, crypto.AlgorithmECP256).Public().DER())),
	}
	return r
}

// newExpiringKey imports a key whose material expires after materialLifetime.
func (r *guardRegion) newExpiringKey(t *testing.T, kind keyKind) string {
	material := testMaterial
	if kind != symmetricKind && kind != macKind {
		der, err := cheapPair(t, crypto.AlgorithmOf(kind.spec)).PKCS8()
		if err != nil {
			t.Fatal(err)
		}
		material = string(der)
	}
	id := r.newExternalKey(t, kind.spec, "KeyUsage", kind.usage)
	expires := decimal(r.clock.now().Add(materialLifetime).Unix())
	r.ok(t, "ImportKeyMaterial", r.keyWrapParams(t, id, material, "KeyMaterialExpireUnix", expires))
	return id
}

// placeholdersOf returns the placeholder values for a key: its id, its version, and a ciphertext, signature or MAC that
// it has produced. A symmetric key also gets an alias.
func (r *guardRegion) placeholdersOf(t *testing.T, kind keyKind, id string) placeholders {
	key := placeholders{"$KEY": id, "$VERSION": r.newestVersion(t, id)}
	p := params{"KeyId": id, "KeyVersionId": key["$VERSION"]}
	switch kind {
	case symmetricKind:
		key["$CONTEXT"] = rightContext
		key["$BLOB"] = r.encrypt(t, id, "hello", "EncryptionContext", rightContext)
		key["$ALIAS"] = freshAlias()
		r.ok(t, "CreateAlias", params{"KeyId": id, "AliasName": key["$ALIAS"]})
	case rsaKind:
		p = with(p, "Algorithm", rsaOAEP, "Plaintext", b64("hello"))
		key["$BLOB"] = r.ok(t, "AsymmetricEncrypt", p).text("CiphertextBlob")
	case signingKind:
		p = with(p, "Algorithm", "ECDSA_SHA_256", "Digest", testDigest)
		key["$SIGNATURE"] = r.ok(t, "AsymmetricSign", p).text("Value")
	case macKind:
		key["$SIGNATURE"] = r.ok(t, "GenerateMac", params{"KeyId": id, "Message": b64("hello")}).text("Mac")
	}
	return key
}

// allowSpareKeys returns a policy statement that allows every action on the keys in r.spare, which must stay usable
// while another key is rejected.
func (r *guardRegion) allowSpareKeys() string {
	var resources []string
	for _, key := range r.spare {
		resources = append(resources, kmsARN+"key/"+key["$KEY"])
	}
	return allow("*", strings.Join(resources, " "))
}

// fill returns a copy of a request with its placeholders replaced.
func (r *guardRegion) fill(request params, key placeholders) params {
	filled := params{}
	for name, value := range request {
		filled[name] = cmp.Or(key[value], r.common[value], value)
	}
	return filled
}

// awsFieldsOf converts a request to an AWS body, in which encryption contexts are objects.
func awsFieldsOf(request params) fields {
	body := fields{}
	for name, value := range request {
		body[name] = value
		if strings.HasSuffix(name, "EncryptionContext") {
			body[name] = json.RawMessage(value)
		}
	}
	return body
}

// sendRows calls a migration action, with this region as both source and destination. It returns the response and the
// error code of each row.
func (r *guardRegion) sendRows(t *testing.T, caller *harness, action string, items []params) (reply, []string) {
	t.Helper()
	var blobs []sealed
	var destinations []sealedFor
	for _, row := range items {
		blobs = append(blobs, sealed{blob: row["CiphertextBlob"], context: row["EncryptionContext"]})
		destinations = append(destinations, sealedFor{key: row["KeyId"], context: row["EncryptionContext"]})
	}
	shape := exportShape{carries: items[0]["Carries"], rows: len(items)}
	var body []byte
	switch action {
	case "ExportDataKeys":
		body = append(rows.AppendBytes(nil, r.transport), sealedBody(t, blobs...)...)
	case "ImportDataKeys":
		body = importBody(t, r.exportedMessage(t, shape), destinations...)
	case "TagDataKeys":
		body = append(rows.AppendMessage(nil, r.exportedMessage(t, shape)), sealedBody(t, blobs...)...)
	}
	response := caller.call(t, action, params{
		"From":                testRegionID,
		"To":                  testRegionID,
		"TransportKeyVersion": "1",
		"Carries":             shape.carries,
		rowsParam:             string(body),
	})
	if response.code != "" {
		return response, nil
	}
	reader := rows.NewReader([]byte(response.raw))
	if action == "ExportDataKeys" {
		reader.Message()
	}
	var codes []string
	for _, row := range outcomes(t, reader, action == "ImportDataKeys") {
		codes = append(codes, row.code)
	}
	return response, codes
}

// exportedMessage returns a message from ExportDataKeys for a ciphertext of a key that stays usable. It caches the
// message for the test case "no lease", which needs one after the node has stopped serving ExportDataKeys.
func (r *guardRegion) exportedMessage(t *testing.T, shape exportShape) []byte {
	if r.messages[shape] == nil {
		row := params{
			"CiphertextBlob":    r.common["$SPARE_BLOB"],
			"EncryptionContext": rightContext,
			"Carries":           shape.carries,
		}
		response, _ := r.sendRows(t, r.root(), "ExportDataKeys", slices.Repeat([]params{row}, shape.rows))
		r.messages[shape] = rows.NewReader([]byte(response.raw)).Message()
	}
	return r.messages[shape]
}
