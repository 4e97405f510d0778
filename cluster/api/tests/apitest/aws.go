package apitest

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// AWSAccount is Account as it appears in the ARNs of the AWS API: its last twelve digits.
const AWSAccount = "567890123456"

func AWSARN(region, resource string) string {
	return "arn:aws:kms:" + region + ":" + AWSAccount + ":" + resource
}

// Entries returns the objects in a list of an AWS response.
func (r Reply) Entries(name string) (entries []Reply) {
	list, _ := r.Body[name].([]any)
	for _, entry := range list {
		entries = append(entries, Reply{Raw: r.Raw, Body: entry.(map[string]any)})
	}
	return entries
}

// Fields is the JSON body of an AWS request.
type Fields map[string]any

// NewAWSRequest returns an unsigned request.
func (h *Harness) NewAWSRequest(operation, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "https://"+Host+"/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", "TrentService."+operation)
	r.Header.Set("X-Amz-Date", h.Clock.Now().Format("20060102T150405Z"))
	r.Header.Set("Amz-Sdk-Invocation-Id", NewNonce())
	if h.SessionToken != "" {
		r.Header.Set("X-Amz-Security-Token", h.SessionToken)
	}
	return r
}

// SignV4 signs all headers of r with Signature Version 4, independently of the server's code.
func (h *Harness) SignV4(r *http.Request, body, region, service string) *http.Request {
	headers := map[string]string{"host": r.Host}
	for name, values := range r.Header {
		headers[strings.ToLower(name)] = strings.Join(strings.Fields(strings.Join(values, ",")), " ")
	}
	names := slices.Sorted(maps.Keys(headers))
	canonical := "POST\n/\n\n"
	for _, name := range names {
		canonical += name + ":" + headers[name] + "\n"
	}
	canonical += "\n" + strings.Join(names, ";") + "\n" + HexSHA256(body)
	timestamp := cmp.Or(r.Header.Get("X-Amz-Date"), r.Header.Get("Date"))
	scope := []string{timestamp[:min(8, len(timestamp))], region, service, "aws4_request"}
	toSign := "AWS4-HMAC-SHA256\n" + timestamp + "\n" + strings.Join(scope, "/") + "\n" + HexSHA256(canonical)
	key := []byte("AWS4" + cmp.Or(h.Secret, Secret))
	for _, text := range append(scope, toSign) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential="+cmp.Or(h.AccessKey, AccessKey)+"/"+
		strings.Join(scope, "/")+", SignedHeaders="+strings.Join(names, ";")+", Signature="+hex.EncodeToString(key))
	return r
}

func (h *Harness) SignedAWSRequest(operation, body string) *http.Request {
	return h.SignV4(h.NewAWSRequest(operation, body), body, h.ID, "kms")
}

// SendAWS passes a KMS request to the server. The code of the reply is the AWS error type.
func (h *Harness) SendAWS(tb testing.TB, request *http.Request) Reply {
	tb.Helper()
	recorder := httptest.NewRecorder()
	h.Server.ServeHTTP(recorder, request)
	r := Reply{Status: recorder.Code, Raw: recorder.Body.String(), Header: recorder.Header()}
	if err := json.Unmarshal(recorder.Body.Bytes(), &r.Body); err != nil {
		tb.Fatalf("response %q: %v", r.Raw, err)
	}
	r.Code = r.Text("__type")
	if (r.Code == "") != (r.Status == http.StatusOK) || r.Code != r.Header.Get("X-Amzn-Errortype") ||
		r.Header.Get("Content-Type") != "application/x-amz-json-1.1" || r.Header.Get("X-Amzn-Requestid") == "" {
		tb.Fatalf("the status %d, the headers %v and the body %s do not form a valid AWS response", r.Status, r.Header,
			r.Raw)
	}
	return r
}

func (f Fields) JSON(tb testing.TB) string {
	tb.Helper()
	body, err := json.Marshal(f)
	if err != nil {
		tb.Fatal(err)
	}
	return string(body)
}

func (h *Harness) CallAWS(tb testing.TB, operation string, f Fields) Reply {
	tb.Helper()
	return h.SendAWS(tb, h.SignedAWSRequest(operation, f.JSON(tb)))
}

// OkAWS sends an operation that must succeed.
func (h *Harness) OkAWS(tb testing.TB, operation string, f Fields) Reply {
	tb.Helper()
	return h.FailsAWS(tb, "", operation, f)
}

// FailsAWS sends an operation that must fail with the given error type. An empty type means that it must succeed.
func (h *Harness) FailsAWS(tb testing.TB, errorType, operation string, f Fields) Reply {
	tb.Helper()
	r := h.CallAWS(tb, operation, f)
	if r.Code != errorType {
		tb.Fatalf("%s: response %s, want error type %q", operation, r.Raw, errorType)
	}
	return r
}

// AccountInSTS calls AWS STS's GetCallerIdentity with a signature for the given region, and returns the account id.
func (h *Harness) AccountInSTS(t *testing.T, region string) string {
	const form = "Action=GetCallerIdentity&Version=2011-06-15"
	request := h.NewAWSRequest("", form)
	request.Header.Del("X-Amz-Target")
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	recorder := httptest.NewRecorder()
	h.Server.ServeHTTP(recorder, h.SignV4(request, form, region, "sts"))
	_, account, _ := strings.Cut(recorder.Body.String(), "<Account>")
	account, _, _ = strings.Cut(account, "<")
	return account
}
