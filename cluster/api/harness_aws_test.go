package api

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

// awsAccount is testAccount as it appears in the ARNs of the AWS API: its last twelve digits.
const awsAccount = "567890123456"

func awsARN(region, resource string) string {
	return "arn:aws:kms:" + region + ":" + awsAccount + ":" + resource
}

// entries returns the objects in a list of an AWS response.
func (r reply) entries(name string) (entries []reply) {
	list, _ := r.body[name].([]any)
	for _, entry := range list {
		entries = append(entries, reply{raw: r.raw, body: entry.(map[string]any)})
	}
	return entries
}

// fields is the JSON body of an AWS request.
type fields map[string]any

// newAWSRequest returns an unsigned request.
func (h *harness) newAWSRequest(operation, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "https://"+testHost+"/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", "TrentService."+operation)
	r.Header.Set("X-Amz-Date", h.clock.now().Format("20060102T150405Z"))
	r.Header.Set("Amz-Sdk-Invocation-Id", newNonce())
	if h.sessionToken != "" {
		r.Header.Set("X-Amz-Security-Token", h.sessionToken)
	}
	return r
}

// signV4 signs all headers of r with Signature Version 4, independently of the server's code.
func (h *harness) signV4(r *http.Request, body, region, service string) *http.Request {
	headers := map[string]string{"host": r.Host}
	for name, values := range r.Header {
		headers[strings.ToLower(name)] = strings.Join(strings.Fields(strings.Join(values, ",")), " ")
	}
	names := slices.Sorted(maps.Keys(headers))
	canonical := "POST\n/\n\n"
	for _, name := range names {
		canonical += name + ":" + headers[name] + "\n"
	}
	canonical += "\n" + strings.Join(names, ";") + "\n" + hexSHA256(body)
	timestamp := cmp.Or(r.Header.Get("X-Amz-Date"), r.Header.Get("Date"))
	scope := []string{timestamp[:min(8, len(timestamp))], region, service, "aws4_request"}
	toSign := "AWS4-HMAC-SHA256\n" + timestamp + "\n" + strings.Join(scope, "/") + "\n" + hexSHA256(canonical)
	key := []byte("AWS4" + cmp.Or(h.secret, testSecret))
	for _, text := range append(scope, toSign) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential="+cmp.Or(h.accessKey, testAccessKey)+"/"+
		strings.Join(scope, "/")+", SignedHeaders="+strings.Join(names, ";")+", Signature="+hex.EncodeToString(key))
	return r
}

func (h *harness) signedAWSRequest(operation, body string) *http.Request {
	return h.signV4(h.newAWSRequest(operation, body), body, h.id, "kms")
}

// sendAWS passes a KMS request to the server. The code of the reply is the AWS error type.
func (h *harness) sendAWS(tb testing.TB, request *http.Request) reply {
	tb.Helper()
	recorder := httptest.NewRecorder()
	h.server.ServeHTTP(recorder, request)
	r := reply{status: recorder.Code, raw: recorder.Body.String(), header: recorder.Header()}
	if err := json.Unmarshal(recorder.Body.Bytes(), &r.body); err != nil {
		tb.Fatalf("response %q: %v", r.raw, err)
	}
	r.code = r.text("__type")
	if (r.code == "") != (r.status == http.StatusOK) || r.code != r.header.Get("X-Amzn-Errortype") ||
		r.header.Get("Content-Type") != "application/x-amz-json-1.1" || r.header.Get("X-Amzn-Requestid") == "" {
		tb.Fatalf("the status %d, the headers %v and the body %s do not form a valid AWS response", r.status, r.header, r.raw)
	}
	return r
}

func (f fields) json(tb testing.TB) string {
	tb.Helper()
	body, err := json.Marshal(f)
	if err != nil {
		tb.Fatal(err)
	}
	return string(body)
}

func (h *harness) callAWS(tb testing.TB, operation string, f fields) reply {
	tb.Helper()
	return h.sendAWS(tb, h.signedAWSRequest(operation, f.json(tb)))
}

// okAWS sends an operation that must succeed.
func (h *harness) okAWS(tb testing.TB, operation string, f fields) reply {
	tb.Helper()
	return h.failsAWS(tb, "", operation, f)
}

// failsAWS sends an operation that must fail with the given error type. An empty type means that it must succeed.
func (h *harness) failsAWS(tb testing.TB, errorType, operation string, f fields) reply {
	tb.Helper()
	r := h.callAWS(tb, operation, f)
	if r.code != errorType {
		tb.Fatalf("%s: response %s, want error type %q", operation, r.raw, errorType)
	}
	return r
}

// accountInSTS calls AWS STS's GetCallerIdentity with a signature for the given region, and returns the account id.
func (h *harness) accountInSTS(t *testing.T, region string) string {
	const form = "Action=GetCallerIdentity&Version=2011-06-15"
	request := h.newAWSRequest("", form)
	request.Header.Del("X-Amz-Target")
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	recorder := httptest.NewRecorder()
	h.server.ServeHTTP(recorder, h.signV4(request, form, region, "sts"))
	_, account, _ := strings.Cut(recorder.Body.String(), "<Account>")
	account, _, _ = strings.Cut(account, "<")
	return account
}
