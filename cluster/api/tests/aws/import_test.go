package aws_test

import (
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// This test takes a key through the AWS API's import: invalid requests, an import with an expiry, the deletion of the
// material, and a second import.
func TestAWSImportsKeyMaterial(t *testing.T) {
	const incorrect = "IncorrectKeyMaterialException"
	h := apitest.NewHarness(t, api.Limits{})
	created := h.OkAWS(t, "CreateKey", apitest.Fields{"Origin": "EXTERNAL", "KeySpec": "ECC_NIST_P256",
		"KeyUsage": "SIGN_VERIFY"})
	key := apitest.Fields{"KeyId": created.Text("KeyMetadata.KeyId")}
	wantKey := func(state, model string) {
		t.Helper()
		r := h.OkAWS(t, "DescribeKey", key)
		if r.Text("KeyMetadata.KeyState") != state || r.Text("KeyMetadata.ExpirationModel") != model ||
			r.Text("KeyMetadata.Origin") != "EXTERNAL" {
			t.Errorf("DescribeKey returns %s; want an EXTERNAL key that is %s, with %q", r.Raw, state, model)
		}
	}
	wantKey("PendingImport", "")
	material, public := apitest.NewForeignPair(t, "EC_P256")
	request := func(spec, material string) apitest.Fields {
		r := h.OkAWS(t, "GetParametersForImport", with(with(key, "WrappingAlgorithm", apitest.KeyWrap),
			"WrappingKeySpec", spec))
		return apitest.Fields{
			"KeyId": key["KeyId"], "ImportToken": r.Text("ImportToken"), "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
			"EncryptedKeyMaterial": apitest.WrapFor(t, r, spec, apitest.KeyWrap, material),
		}
	}
	valid := request("RSA_3072", material)
	// Without ExpirationModel, the material expires, so the request needs ValidTo. 4102444800 is in the year 2100.
	expiring := with(valid, "ExpirationModel", nil)
	for _, tc := range []struct {
		input            apitest.Fields
		errorType, cause string
	}{
		{expiring, apitest.AWSInvalid, "ValidTo"},
		{with(expiring, "ValidTo", 0), apitest.AWSInvalid, "ValidTo"},
		{with(expiring, "ValidTo", 1e300), apitest.AWSInvalid, "ValidTo"},
		{with(valid, "ValidTo", 4102444800), apitest.AWSInvalid, "ValidTo"},
		{with(valid, "ImportToken", apitest.Zeros(32)), "InvalidImportTokenException", "token"},
		{with(valid, "EncryptedKeyMaterial", apitest.Zeros(400)), "InvalidCiphertextException", apitest.KeyWrap},
		{with(valid, "ImportType", "EXISTING_KEY_MATERIAL"), incorrect, "never had"},
		{request("RSA_2048", apitest.Material), incorrect, "not a private key"},
	} {
		apitest.Says(t, h.FailsAWS(t, tc.errorType, "ImportKeyMaterial", tc.input), tc.cause)
	}
	h.OkAWS(t, "ImportKeyMaterial", with(expiring, "ValidTo", 4102444800))
	wantKey("Enabled", "KEY_MATERIAL_EXPIRES")
	h.WantSigner(t, created.Text("KeyMetadata.KeyId"), public)

	// After the deletion of the material, a second import fails with an expired token, and succeeds with a new one.
	h.OkAWS(t, "DeleteImportedKeyMaterial", key)
	wantKey("PendingImport", "")
	late := request("RSA_2048", material)
	h.Clock.Advance(apitest.ImportTokenTime)
	h.FailsAWS(t, "ExpiredImportTokenException", "ImportKeyMaterial", late)
	h.OkAWS(t, "ImportKeyMaterial", with(request("RSA_2048", material), "ImportType", "EXISTING_KEY_MATERIAL"))
	wantKey("Enabled", "KEY_MATERIAL_DOES_NOT_EXPIRE")
}
