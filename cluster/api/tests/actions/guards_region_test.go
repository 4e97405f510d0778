package actions_test

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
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
	symmetricKind     = keyKind{spec: "Aliyun_AES_256", usage: apitest.UsageEncrypt}
	rsaKind           = keyKind{spec: "RSA_2048", usage: apitest.UsageEncrypt}
	signingKind       = keyKind{spec: "EC_P256", usage: apitest.UsageSign}
	agreementKind     = keyKind{spec: "EC_P256", usage: crypto.UsageKeyAgreement}
	macKind           = keyKind{spec: "HMAC_256", usage: crypto.UsageMAC}
	encapsulationKind = keyKind{spec: "ML_KEM_768", usage: crypto.UsageEncapsulate}
)

// placeholders maps names such as $KEY to their values in a request.
type placeholders = map[string]string

// guardRegion is the fixture for one test case (a guardCase), which checks that a request is rejected under some
// condition.
type guardRegion struct {
	*apitest.Harness
	caller *apitest.Harness // a user that starts with every permission
	// The keys whose use the test expects to be rejected. Their material is imported where the spec allows that, so
	// that a case can let it expire.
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
	h := apitest.NewHarness(t, api.Limits{})
	h.OK(t, "RotateTransportKey", nil)
	r := &guardRegion{
		Harness:   h,
		caller:    h.NewUser(t, apitest.Allow("*", "*")),
		guarded:   map[keyKind]placeholders{},
		spare:     map[keyKind]placeholders{},
		transport: apitest.Unb64(t, h.OK(t, "GetTransportKey", nil).Text("PublicKey")),
		messages:  map[exportShape][]byte{},
	}
	for _, kind := range []keyKind{symmetricKind, rsaKind, signingKind, agreementKind, macKind} {
		r.guarded[kind] = r.placeholdersOf(t, kind, r.newExpiringKey(t, kind))
	}
	r.guarded[encapsulationKind] = r.placeholdersOf(t, encapsulationKind, h.NewKeyOf(t, encapsulationKind.spec, ""))
	for _, kind := range []keyKind{symmetricKind, rsaKind} {
		r.spare[kind] = r.placeholdersOf(t, kind, h.NewKeyOf(t, kind.spec, kind.usage))
	}
	r.common = placeholders{
		"$SPARE_KEY":   r.spare[symmetricKind]["$KEY"],
		"$SPARE_BLOB":  r.spare[symmetricKind]["$BLOB"],
		"$RSA_KEY":     r.spare[rsaKind]["$KEY"],
		"$RSA_VERSION": r.spare[rsaKind]["$VERSION"],
		"$RSA_BLOB":    r.spare[rsaKind]["$BLOB"],
		"$RECIPIENT":   apitest.PublicKey(t),
		"$PEER":        apitest.B64(string(apitest.MustGenerate(t, crypto.AlgorithmECP256).Public().DER())),
	}
	return r
}

// newExpiringKey imports a key whose material expires after materialLifetime.
func (r *guardRegion) newExpiringKey(t *testing.T, kind keyKind) string {
	material := apitest.Material
	if kind != symmetricKind && kind != macKind {
		der, err := apitest.CheapPair(t, crypto.AlgorithmOf(kind.spec)).PKCS8()
		if err != nil {
			t.Fatal(err)
		}
		material = string(der)
	}
	id := r.NewExternalKey(t, kind.spec, "KeyUsage", kind.usage)
	expires := apitest.Decimal(r.Clock.Now().Add(materialLifetime).Unix())
	r.OK(t, "ImportKeyMaterial", r.KeyWrapParams(t, id, material, "KeyMaterialExpireUnix", expires))
	return id
}

// placeholdersOf returns the placeholder values for a key: its id, its version, and a ciphertext, signature or MAC that
// it has produced. A symmetric key also gets an alias.
func (r *guardRegion) placeholdersOf(t *testing.T, kind keyKind, id string) placeholders {
	key := placeholders{"$KEY": id, "$VERSION": r.NewestVersion(t, id)}
	p := params{"KeyId": id, "KeyVersionId": key["$VERSION"]}
	switch kind {
	case symmetricKind:
		key["$CONTEXT"] = rightContext
		key["$BLOB"] = r.Encrypt(t, id, "hello", "EncryptionContext", rightContext)
		key["$ALIAS"] = apitest.FreshAlias()
		r.OK(t, "CreateAlias", params{"KeyId": id, "AliasName": key["$ALIAS"]})
	case rsaKind:
		p = apitest.With(p, "Algorithm", rsaOAEP, "Plaintext", apitest.B64("hello"))
		key["$BLOB"] = r.OK(t, "AsymmetricEncrypt", p).Text("CiphertextBlob")
	case signingKind:
		p = apitest.With(p, "Algorithm", "ECDSA_SHA_256", "Digest", apitest.Digest)
		key["$SIGNATURE"] = r.OK(t, "AsymmetricSign", p).Text("Value")
	case encapsulationKind:
		key["$BLOB"] = r.OK(t, "Encapsulate", p).Text("CiphertextBlob")
	case macKind:
		key["$SIGNATURE"] = r.OK(t, "GenerateMac", params{"KeyId": id, "Message": apitest.B64("hello")}).Text("Mac")
	}
	return key
}

// allowSpareKeys returns a policy statement that allows every action on the keys in r.spare, which must stay usable
// while another key is rejected.
func (r *guardRegion) allowSpareKeys() string {
	var resources []string
	for _, key := range r.spare {
		resources = append(resources, apitest.KMSARN+"key/"+key["$KEY"])
	}
	return apitest.Allow("*", strings.Join(resources, " "))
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
func awsFieldsOf(request params) apitest.Fields {
	body := apitest.Fields{}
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
func (r *guardRegion) sendRows(
	t *testing.T, caller *apitest.Harness, action string, items []params,
) (apitest.Reply, []string) {
	t.Helper()
	var blobs []apitest.Sealed
	var destinations []apitest.SealedFor
	for _, row := range items {
		blobs = append(blobs, apitest.Sealed{Blob: row["CiphertextBlob"], Context: row["EncryptionContext"]})
		destinations = append(destinations, apitest.SealedFor{Key: row["KeyId"], Context: row["EncryptionContext"]})
	}
	shape := exportShape{carries: items[0]["Carries"], rows: len(items)}
	var body []byte
	switch action {
	case "ExportDataKeys":
		body = append(rows.AppendBytes(nil, r.transport), apitest.SealedBody(t, blobs...)...)
	case "ImportDataKeys":
		body = apitest.ImportBody(t, r.exportedMessage(t, shape), destinations...)
	case "TagDataKeys":
		body = append(rows.AppendMessage(nil, r.exportedMessage(t, shape)), apitest.SealedBody(t, blobs...)...)
	}
	response := caller.Call(t, action, params{
		"From":                apitest.RegionID,
		"To":                  apitest.RegionID,
		"TransportKeyVersion": "1",
		"Carries":             shape.carries,
		apitest.RowsParam:     string(body),
	})
	if response.Code != "" {
		return response, nil
	}
	reader := rows.NewReader([]byte(response.Raw))
	if action == "ExportDataKeys" {
		reader.Message()
	}
	var codes []string
	for _, row := range apitest.Outcomes(t, reader, action == "ImportDataKeys") {
		codes = append(codes, row.Code)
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
		response, _ := r.sendRows(t, r.Root(), "ExportDataKeys", slices.Repeat([]params{row}, shape.rows))
		r.messages[shape] = rows.NewReader([]byte(response.Raw)).Message()
	}
	return r.messages[shape]
}
