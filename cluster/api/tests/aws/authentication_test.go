package aws_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// Each case changes a valid ListKeys request, either before or after it is signed with SigV4. The request must then
// fail with the error type in the field want, or succeed if that field is empty.
func TestAWSAuthentication(t *testing.T) {
	const invalid, incomplete = "InvalidSignatureException", "IncompleteSignatureException"
	h := apitest.NewHarness(t, api.Limits{})
	today := h.Clock.Now().Format("/20060102/")
	header := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	dated := func(d time.Duration) func(*http.Request) {
		return header("X-Amz-Date", h.Clock.Now().Add(d).Format("20060102T150405Z"))
	}
	inDateHeader := func(d time.Duration) func(*http.Request) {
		return func(r *http.Request) {
			r.Header.Del("X-Amz-Date")
			r.Header.Set("Date", h.Clock.Now().Add(d).Format("20060102T150405Z"))
		}
	}
	replace := func(old, new string) func(*http.Request) {
		return func(r *http.Request) {
			r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), old, new, 1))
		}
	}
	for name, tc := range map[string]struct {
		beforeSigning, afterSigning func(*http.Request)
		want                        string
	}{
		"spaces in a header": {beforeSigning: header("X-Amz-User-Agent", "a   b  c")},
		"five minutes early": {beforeSigning: dated(5 * time.Minute)},
		"five minutes late":  {beforeSigning: dated(-5 * time.Minute)},
		"too early":          {beforeSigning: dated(5*time.Minute + time.Second), want: invalid},
		"too late":           {beforeSigning: dated(-5*time.Minute - time.Second), want: invalid},
		"malformed date":     {beforeSigning: header("X-Amz-Date", "20261124T08"), want: incomplete},
		"session token":      {beforeSigning: header("X-Amz-Security-Token", "a"), want: "UnrecognizedClientException"},
		"Date":               {beforeSigning: inDateHeader(0)},
		"Date of a proxy":    {afterSigning: header("Date", "Tue, 24 Nov 2020 08:00:00 GMT")},
		"late Date":          {beforeSigning: inDateHeader(-5*time.Minute - time.Second), want: invalid},
		"changed Date":       {beforeSigning: inDateHeader(0), afterSigning: inDateHeader(time.Second), want: invalid},
		"unsigned Date":      {beforeSigning: inDateHeader(0), afterSigning: replace(";date", ""), want: incomplete},
		"signed Date beside an unsigned X-Amz-Date": {
			beforeSigning: inDateHeader(0), afterSigning: dated(0), want: incomplete,
		},
		"another host": {
			beforeSigning: func(r *http.Request) { r.Host = "other.test" },
			want:          "ValidationException",
		},
		"changed operation": {afterSigning: header("X-Amz-Target", "TrentService.ListAliases"), want: invalid},
		"changed date":      {afterSigning: dated(time.Second), want: invalid},
		"changed body": {
			afterSigning: func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("{ }")) },
			want:         invalid,
		},
		"changed body with the old hash in a header": {
			beforeSigning: header("X-Amz-Content-Sha256", apitest.HexSHA256("{}")),
			afterSigning:  func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("{ }")) },
			want:          invalid,
		},
		"unsigned operation": {afterSigning: replace(";x-amz-target", ""), want: incomplete},
		"unsigned host":      {afterSigning: replace(";host", ""), want: incomplete},
		"unsigned date":      {afterSigning: replace(";x-amz-date", ""), want: incomplete},
		"another day":        {afterSigning: replace(today, "/20200101/"), want: incomplete},
		"another service":    {afterSigning: replace("/kms/", "/sts/"), want: incomplete},
		"another algorithm":  {afterSigning: replace("HMAC", "ECDSA-P256"), want: incomplete},
		"unknown access key": {afterSigning: replace(apitest.AccessKey, "nobody"), want: "UnrecognizedClientException"},
		"no signature": {
			afterSigning: func(r *http.Request) { r.Header.Del("Authorization") },
			want:         "MissingAuthenticationTokenException",
		},
		"without TLS": {
			afterSigning: func(r *http.Request) { r.TLS = nil },
			want:         "UnsupportedOperationException",
		},
		"with a query": {
			afterSigning: func(r *http.Request) { r.URL.RawQuery = "a=b" },
			want:         "SerializationException",
		},
		"another media type": {beforeSigning: header("Content-Type", "text/plain"), want: "SerializationException"},
	} {
		request := h.NewAWSRequest("ListKeys", "{}")
		if tc.beforeSigning != nil {
			tc.beforeSigning(request)
		}
		h.SignV4(request, "{}", h.ID, "kms")
		if tc.afterSigning != nil {
			tc.afterSigning(request)
		}
		if r := h.SendAWS(t, request); r.Code != tc.want {
			t.Errorf("%s: %s, want %q", name, r.Raw, tc.want)
		}
	}
	if r := h.SendAWS(t, h.SignV4(h.NewAWSRequest("ListKeys", ""), "", "us-east-1", "kms")); r.Code != invalid {
		t.Errorf("signed for another region: %s; want code %v", r.Raw, invalid)
	}
}

func TestAWSAPIHonorsNodeSettingsAndUserRestrictions(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	// A node can have the AWS API turned off.
	off := h.OnNewNode(t, func(c *api.Config) { c.AWS = false })
	r := off.FailsAWS(t, "UnsupportedOperationException", "ListKeys", apitest.Fields{})
	if !strings.Contains(r.Raw, "aws.enabled") {
		t.Errorf(`the response is %s; want it to contain "aws.enabled"`, r.Raw)
	}
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	// An access key that is restricted to Alibaba Cloud's V3 signatures cannot be used with AWS signatures.
	u.NewAccessKey(t, "MinSignature", "v3").FailsAWS(t, "AccessDeniedException", "ListKeys", apitest.Fields{})
	// A rate limit of one call per second, and the deactivation of an access key, apply to AWS requests too.
	encrypt := apitest.Fields{"KeyId": h.NewKey(t), "Plaintext": "AA=="}
	h.OK(t, "RestrictUser", u.Named("SymmetricRate", "1"))
	u.OkAWS(t, "Encrypt", encrypt)
	u.FailsAWS(t, "ThrottlingException", "Encrypt", encrypt)
	h.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
	u.FailsAWS(t, "UnrecognizedClientException", "ListKeys", apitest.Fields{})
}

// AWS signatures have no nonce, so an identical read may be sent twice. A replayed write is rejected on every node,
// even with its signature in upper case, and the key is rotated only once.
func TestAWSWriteIsAppliedOnceAndReadIsRepeated(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	read := h.SignedAWSRequest("ListKeys", "{}")
	for range 2 {
		if r := h.SendAWS(t, apitest.CloneRequest(t, read)); r.Code != "" {
			t.Errorf("a repeated read: %s; want success", r.Raw)
		}
	}
	key := h.NewKey(t)
	write := h.SignedAWSRequest("RotateKeyOnDemand", apitest.Fields{"KeyId": key}.JSON(t))
	if r := h.SendAWS(t, apitest.CloneRequest(t, write)); r.Code != "" {
		t.Fatalf("the response is %s; want success", r.Raw)
	}
	for _, node := range []*apitest.Harness{h, h.OnNewNode(t)} {
		if r := node.SendAWS(t, apitest.CloneRequest(t, write)); r.Code != "ThrottlingException" {
			t.Errorf(`a replayed write: %s; want code "ThrottlingException"`, r.Raw)
		}
	}
	start, signature, _ := strings.Cut(write.Header.Get("Authorization"), "Signature=")
	write.Header.Set("Authorization", start+"Signature="+strings.ToUpper(signature))
	if r := h.SendAWS(t, write); r.Code != "InvalidSignatureException" {
		t.Errorf(`a replayed write with its signature in upper case: %s; want code "InvalidSignatureException"`, r.Raw)
	}
	if total := h.OK(t, "ListKeyVersions", params{"KeyId": key}).Number("TotalCount"); total != 2 {
		t.Errorf("ListKeyVersions: got %d versions; want 2", total)
	}
}

// AWS signatures have no nonce, so identical CreateKey requests in one second have the same signature. The region
// accepts that signature 100 times, counted across all nodes, and then rejects it without proposing a command.
func TestAWSCreateKeyAcceptsOneSignatureAHundredTimes(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	nodes := []*apitest.Harness{u, u.OnNewNode(t), u.OnNewNode(t)}
	request := u.SignedAWSRequest("CreateKey", "{}")
	var wg sync.WaitGroup
	// Four goroutines send the same request 100 times in total, to three nodes.
	for _, share := range []struct{ node, requests int }{{0, 30}, {0, 30}, {1, 39}, {2, 1}} {
		var clones []*http.Request
		for range share.requests {
			clones = append(clones, apitest.CloneRequest(t, request))
		}
		wg.Go(func() {
			for _, clone := range clones {
				recorder := httptest.NewRecorder()
				nodes[share.node].Server.ServeHTTP(recorder, clone)
				if recorder.Code != http.StatusOK {
					t.Errorf("an equal CreateKey: %s; want success", recorder.Body)
				}
			}
		})
	}
	wg.Wait()
	for _, node := range nodes {
		if r := node.SendAWS(t, apitest.CloneRequest(t, request)); r.Code != "ThrottlingException" {
			t.Errorf("a use of the signature after the hundredth: %s; want ThrottlingException", r.Raw)
		}
	}
	for _, node := range nodes {
		steps := h.StepsOf(func() { node.SendAWS(t, apitest.CloneRequest(t, request)) })
		if slices.Contains(steps, "propose") {
			t.Errorf("a further replay took the steps %v; want no command", steps)
		}
	}
	if total := h.OK(t, "ListKeys", nil).Number("TotalCount"); total != 100 {
		t.Errorf("ListKeys: got %d keys; want 100", total)
	}
}

func TestSTSReturnsTheCaller(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	wrongSecret := *u
	wrongSecret.Secret = "anotherSecretThanTheUserHas00001"
	const identity = "Action=GetCallerIdentity&Version=2011-06-15"
	for _, tc := range []struct {
		caller     *apitest.Harness
		status     int
		form, want string
	}{
		{h, http.StatusOK, identity, "<Arn>arn:aws:iam::" + apitest.AWSAccount + ":root</Arn>"},
		{u, http.StatusOK, identity, "<Arn>arn:aws:iam::" + apitest.AWSAccount + ":user/" + u.User + "</Arn>"},
		{&wrongSecret, http.StatusForbidden, identity,
			"<ErrorResponse><Error><Type>Sender</Type><Code>SignatureDoesNotMatch</Code>"},
		{u, http.StatusBadRequest, "Action=AssumeRole&Version=2011-06-15", "<Code>InvalidAction</Code>"},
	} {
		request := h.NewAWSRequest("", tc.form)
		request.Header.Del("X-Amz-Target")
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
		recorder := httptest.NewRecorder()
		h.Server.ServeHTTP(recorder, tc.caller.SignV4(request, tc.form, h.ID, "sts"))
		if _, err := apitest.ReadXML(recorder.Body.String()); err != nil ||
			!strings.Contains(recorder.Body.String(), tc.want) {
			t.Errorf("%s (%v), want %s", recorder.Body, err, tc.want)
		}
		if recorder.Code != tc.status {
			t.Errorf("%s has status %d, want %d", recorder.Body, recorder.Code, tc.status)
		}
	}
}

// FuzzAWSSignature sends arbitrary signature headers. The fuzzer does not know the secret, so every request must be
// rejected.
func FuzzAWSSignature(f *testing.F) {
	h := apitest.NewHarness(f, api.Limits{}).OnNewNode(f, func(c *api.Config) { c.Audit = nil })
	wrongSecret := *h
	wrongSecret.Secret = "anotherSecretThanTheRootHas00001"
	seed := wrongSecret.SignedAWSRequest("ListKeys", "{}").Header
	f.Add(seed.Get("Authorization"), seed.Get("X-Amz-Date"), "a  b")
	f.Add("AWS4-HMAC-SHA256 Credential=////,SignedHeaders=;,Signature=", "", "")
	f.Fuzz(func(t *testing.T, authorization, date, other string) {
		request := h.NewAWSRequest("ListKeys", "{}")
		request.Header.Set("Authorization", authorization)
		request.Header.Set("X-Amz-Date", date)
		request.Header.Set("Amz-Sdk-Invocation-Id", other)
		if r := h.SendAWS(t, request); r.Status != http.StatusBadRequest {
			t.Fatalf("got status %d and %s; want status 400", r.Status, r.Raw)
		}
	})
}

// FuzzAWSRequest requires that every signed body gets a well-formed response that is not an internal error.
func FuzzAWSRequest(f *testing.F) {
	h := apitest.NewHarness(f, api.Limits{}).OnNewNode(f, func(c *api.Config) { c.Audit = nil })
	key := h.NewKey(f)
	values := strings.NewReplacer("KEY", key, "ALIAS", "alias/a", "BLOB", h.Encrypt(f, key, "hello"))
	for _, tc := range parityCases {
		f.Add(tc.operation, "{"+tc.body+"}")
	}
	f.Add("Sign", `{"KeyId":"\ud800","a":[[{}]]}`)
	f.Fuzz(func(t *testing.T, operation, body string) {
		r := h.SendAWS(t, h.SignedAWSRequest(operation, values.Replace(body)))
		if r.Status >= http.StatusInternalServerError {
			t.Fatalf("got status %d and %s; want a status below 500", r.Status, r.Raw)
		}
	})
}
