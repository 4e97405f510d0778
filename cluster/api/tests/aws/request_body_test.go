package aws_test

import (
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// Elixir's AWS client, ExAws, sends the content type of JSON 1.0 in place of 1.1. It also repeats the operation and the
// API version of the X-Amz-Target header in the body, as Action and Version. The server accepts those two fields only
// with the right values, and still rejects other unknown fields.
func TestAWSBodyMayRepeatTheTarget(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for _, tc := range []struct {
		jsonVersion, extra string
		isAccepted         bool
	}{
		{"1.0", `"Action":"Encrypt","Version":"2014-11-01",`, true},
		{"1.0; charset=utf-8", ``, true},
		{"1.1", `"Action":"Encrypt",`, true},
		{"1.2", ``, false},
		{"1.0", `"Action":"Decrypt",`, false},
		{"1.0", `"Action":"",`, false},
		{"1.0", `"Action":1,`, false},
		{"1.0", `"Action":"Encrypt","Action":"Decrypt",`, false},
		{"1.0", `"Version":"2016-01-20",`, false},
		{"1.0", `"Action":"Encrypt","EncryptionContxt":{"a":"b"},`, false},
	} {
		body := `{` + tc.extra + `"KeyId":"` + key + `","Plaintext":"aGk="}`
		request := h.NewAWSRequest("Encrypt", body)
		request.Header.Set("Content-Type", "application/x-amz-json-"+tc.jsonVersion)
		got := h.SendAWS(t, h.SignV4(request, body, h.ID, "kms"))
		if (got.Code == "") != tc.isAccepted {
			t.Errorf("JSON %s with %s: got %s; want it accepted: %t", tc.jsonVersion, body, got.Raw, tc.isAccepted)
		}
	}
}
