package external

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
)

func awsError(status int, errorType string) response {
	return response{status, `{"__type":"` + errorType + `","message":"a reason"}`}
}

var awsPlaintext = response{200, `{"Plaintext":"` + secretBase64 + `","KeyId":"arn:aws:kms:eu-west-1:123:key/k1"}`}

func startAWS(t *testing.T, responses ...response) string {
	isolate(t)
	server := httptest.NewServer(&script{responses: responses})
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	return server.URL
}

// Transient failures of AWS KMS are retried until the row decrypts to "secret". An invalid ciphertext or a denied key
// fails only the row. Expired credentials, an unknown error or a response without a key stop the run.
func TestResponseOfAWSFailsTheRowOrStopsTheRun(t *testing.T) {
	for name, tc := range map[string]struct {
		responses []response
		want      string
	}{
		"throttled":      {[]response{awsError(400, "ThrottlingException"), awsPlaintext}, "secret"},
		"internal error": {[]response{awsError(500, "KMSInternalException"), awsPlaintext}, "secret"},
		"cut off":        {[]response{{200, awsPlaintext.body[:30]}, awsPlaintext}, "secret"},
		"wrong context":  {[]response{awsError(400, "InvalidCiphertextException")}, "InvalidCiphertextException"},
		"denied key":     {[]response{awsError(400, "AccessDeniedException")}, remote.CodeDenied},
		"expired":        {[]response{awsError(400, "ExpiredTokenException")}, "renew the AWS credentials"},
		"clock":          {[]response{awsError(400, "InvalidSignatureException")}, "this machine's clock"},
		"unknown error":  {[]response{awsError(400, "NewException")}, "stops"},
		"no key":         {[]response{{200, `{"Plaintext":"` + secretBase64 + `"}`}}, "ARN of a key"},
	} {
		t.Run(name, func(t *testing.T) {
			endpoint := startAWS(t, tc.responses...)
			t.Setenv("AWS_ACCESS_KEY_ID", "id")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "hidden")
			source, _ := open(t, "aws:eu-west-1")
			if got := outcome(t, source, "blob"); !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			if text := source.Describe(); !strings.HasPrefix(text, endpoint) || strings.Contains(text, "hidden") {
				t.Errorf("the description is %q; want the endpoint, and no secret", text)
			}
			if !source.IsCredential("COPY", "hidden\n") || !source.IsCredential("AWS_PROFILE", "a") || source.IsCredential("A", "") {
				t.Error("IsCredential does not tell the credentials from other variables")
			}
		})
	}
}

// The only AWS credentials are those of a mock EC2 metadata service. The client must not call that service unless
// --aws-instance-metadata is given, even though the environment enables it.
func TestInstanceMetadataIsAskedOnlyOnRequest(t *testing.T) {
	startAWS(t, awsPlaintext)
	var calls atomic.Int32
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "600")
		body := "role"
		if strings.HasSuffix(r.URL.Path, "/role") {
			body = `{"Code":"Success","AccessKeyId":"of-role","SecretAccessKey":"s","Expiration":"2100-01-01T00:00:00Z"}`
		}
		_, _ = io.WriteString(w, body) // If this write fails, the client's call fails too.
	}))
	defer mock.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", mock.URL)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "false")
	t.Setenv("AWS_DEFAULTS_MODE", "auto")
	cfg := Config{Name: "aws:eu-west-1"}
	_, err := Open(t.Context(), cfg)
	if !errors.Is(err, ErrNotConfigured) || !strings.Contains(err.Error(), "--aws-instance-metadata") || calls.Load() > 0 {
		t.Errorf("without the flag: %v, after %d calls; want no call, and advice", err, calls.Load())
	}
	cfg.InstanceMetadata = true
	if source, err := Open(t.Context(), cfg); err != nil || !strings.Contains(source.Describe(), "of-role") {
		t.Errorf("with the flag: %v; want the role's credentials", err)
	}
}

func openScriptedAWS(t *testing.T, responses ...response) Source {
	startAWS(t, responses...)
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hidden")
	source, _ := open(t, "aws:eu-west-1")
	return source
}

// A blob that AWS rejects, or that is too large for AWS, may be another library's envelope around a KMS ciphertext. The
// row's error must name such formats.
func TestErrorOfAnEnvelopeNamesTheFormats(t *testing.T) {
	source := openScriptedAWS(t, awsError(400, "InvalidCiphertextException"))
	for _, size := range []int{500, maxAWSBlobBytes + 1} {
		results, err := source.Decrypt(t.Context(), []*rowfile.Row{{Blob: make([]byte, size)}})
		if err != nil || results[0].Err == nil || !strings.Contains(results[0].Err.Reason, "SDK, Tink, SOPS") {
			t.Errorf("%d bytes: got %v and %v; want the row's error to name the envelopes", size, results[0].Err, err)
		}
	}
}

// Before a migration is rolled back, the old ciphertexts are checked to still be decryptable. An AWS ciphertext does
// not reveal its key, so every row must be tried. Here the first two rows decrypt but the third does not, so the check
// must fail.
func TestRollbackHasAWSDecryptEveryRow(t *testing.T) {
	source := openScriptedAWS(t, awsPlaintext, awsPlaintext, awsError(400, "InvalidCiphertextException"))
	row := &rowfile.Row{Blob: []byte("blob")}
	err := remote.DecryptOldRows(t.Context(), source, func(do func([]*rowfile.Row) error) error {
		return do([]*rowfile.Row{row, row, row})
	})
	if !errors.As(err, new(*remote.OldRowError)) {
		t.Errorf("got %v, want the error of the third row", err)
	}
}
