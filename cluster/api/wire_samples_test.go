package api_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
)

// wireSample is a request recorded from a real client.
type wireSample struct {
	Name    string
	Action  string
	Request struct {
		Method  string
		Target  string `json:"request_target"`
		Headers [][2]string
		Body    string
	}
	DecodedParams map[string]string `json:"decoded_params"`
	Signature     struct {
		StringToSign string `json:"string_to_sign"`
		Canonical    string `json:"canonical_request"`
		Valid        bool   `json:"valid_for_the_secret_above"`
	}
}

// For each request that was recorded from a real SDK, the server decodes the same parameters, builds the same string to
// sign, and agrees on whether the signature is valid.
func TestWireSamples(t *testing.T) {
	files, err := filepath.Glob("testdata/wire-samples/*.json")
	if err != nil || len(files) != 4 {
		t.Fatalf("found the files %v (error %v), want 4", files, err)
	}
	count := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var recording struct {
			AccessKeyID     string `json:"access_key_id"`
			AccessKeySecret string `json:"access_key_secret"`
			Samples         []wireSample
		}
		if err := json.Unmarshal(text, &recording); err != nil {
			t.Fatal(err)
		}
		key := access.RootKey{ID: recording.AccessKeyID, Secret: crypto.Secret(recording.AccessKeySecret)}
		for _, sample := range recording.Samples {
			count++
			t.Run(filepath.Base(file)+"/"+sample.Name, func(t *testing.T) { checkWireSample(t, key, sample) })
		}
	}
	if count != 104 {
		t.Errorf("%d samples, want 104", count)
	}
}

func checkWireSample(t *testing.T, key access.RootKey, sample wireSample) {
	q := sample.Request
	r := rawRequest(t, q.Method, q.Target, q.Headers, q.Body)
	var x wire.Request
	if err := x.Parse(r, func(int) *wire.Error { return nil }); err != nil {
		t.Fatal(err)
	}
	got := make(map[string]string)
	for _, p := range x.Params {
		got[p.Name] = p.Value
	}
	if !maps.Equal(got, sample.DecodedParams) {
		t.Errorf("parameters\n%v, want\n%v", got, sample.DecodedParams)
	}
	text := signedText(t, x.Claim.AccessKeyID, rawRequest(t, q.Method, q.Target, q.Headers, q.Body))
	if text != sample.Signature.StringToSign {
		t.Errorf("the string to sign is\n%q, want\n%q", text, sample.Signature.StringToSign)
	}
	if x.Claim.Action != sample.Action {
		t.Errorf("action %q, want %q", x.Claim.Action, sample.Action)
	}
	signedAt, err := time.Parse(wire.TimeLayout, x.Claim.Timestamp)
	if err != nil {
		t.Fatalf("the request's timestamp: %v", err)
	}
	s := newBareServer(t, signedAt.Add(time.Second), []string{"127.0.0.1"}, key)
	_, e := serve(t, s, rawRequest(t, q.Method, q.Target, q.Headers, q.Body))
	isAuthenticated := !authenticationCodes[e.Code]
	if isAuthenticated != sample.Signature.Valid && !lacksActionParameter(e) {
		t.Errorf("got %+v, want the request to pass authentication: %v", e, sample.Signature.Valid)
	}
}
