package client

import (
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// testPair is a client for a pair of regions, its own and the partner, with one fake node in each. Its clock moves only
// when the test adds to elapsed.
type testPair struct {
	*Client
	own, partner               *fakeNode
	ownHandler, partnerHandler switchable
	elapsed                    atomic.Int64
	outages                    atomic.Int32
}

// newTestPair returns a client whose own region responds with 503, and whose partner region responds as to a successful
// Decrypt.
func newTestPair(t *testing.T) *testPair {
	p := new(testPair)
	p.ownHandler.set(respondWith(503, unavailableBody))
	p.partnerHandler.set(respondWith(200, decryptedBody))
	p.own = newFakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Meridian-Region", "east")
		p.ownHandler.serve(w, r)
	})
	p.partner = newFakeNode(t, p.partnerHandler.serve)
	p.Client = newClient(t, func(cfg *Config) {
		cfg.Region = "east"
		cfg.PartnerEndpoints = []string{p.partner.URL}
		cfg.OnOutage = func(error) { p.outages.Add(1) }
		cfg.Timeout = time.Hour
		cfg.MinIndex = 7
	}, p.own.URL)
	t.Cleanup(p.Close)
	p.outage.now = func() time.Time { return time.Unix(1, p.elapsed.Load()) }
	return p
}

// runProbe advances the clock and makes a call, which the partner serves. That call starts a background probe of the
// client's own region, and runProbe waits for the probe to end.
func (p *testPair) runProbe(t *testing.T) {
	t.Helper()
	p.elapsed.Add(int64(probeInterval))
	wantServedBy(t, p.Client, p.partner)
	p.probe.running.Wait()
}

func (p *testPair) decrypt(t *testing.T) error {
	_, err := p.Call(t.Context(), protocol.ActionDecrypt, nil, nil)
	return err
}

// The client's own region is down, and the test calls every action. Only the actions listed below may fail over to the
// partner region, and each of them must.
func TestCryptographicCallsAndTheirLookupsGoToThePartner(t *testing.T) {
	p := newTestPair(t)
	p.own.Close()
	want := strings.Fields(`Encrypt Decrypt GenerateDataKey GenerateDataKeyWithoutPlaintext ReEncrypt BatchEncrypt
		BatchDecrypt BatchGenerateDataKey BatchReEncrypt ExportDataKey GenerateAndExportDataKey AsymmetricEncrypt
		AsymmetricDecrypt AsymmetricSign AsymmetricVerify GetPublicKey GetRandomPassword GenerateRandom DescribeKey
		DescribeKeyVersion ListKeyVersions GetCallerIdentity GenerateMac VerifyMac DeriveSharedSecret GenerateDataKeyPair
		GenerateDataKeyPairWithoutPlaintext Encapsulate Decapsulate`)
	takesRows := map[string]bool{"ExportDataKeys": true, "ImportDataKeys": true, "TagDataKeys": true}
	got := map[string]bool{}
	for _, action := range protocol.Actions() {
		var err error
		if takesRows[action.Name] {
			_, err = p.SendRows(t.Context(), action.Name, nil, []byte{0}, new(struct{}))
		} else {
			_, err = p.CallVersion(t.Context(), action.Version, action.Name, nil, nil)
		}
		if err == nil {
			got[action.Name] = true
		}
	}
	for _, action := range want {
		if !got[action] {
			t.Errorf("%s did not fail over", action)
		}
		delete(got, action)
	}
	if len(got) > 0 {
		t.Errorf("these actions must not fail over: %v", got)
	}
}

// A call that fails over to the partner must name the client's own region in the parameter FailoverFrom, and keep the
// key's ARN. It must omit the header with the minimum Raft index, because that index means nothing in the partner. The
// caller's map of parameters must stay unchanged.
func TestFailedOverCallNamesItsOriginalRegion(t *testing.T) {
	p := newTestPair(t)
	const arn = "acs:kms:east:1:alias/default"
	p.partnerHandler.set(func(w http.ResponseWriter, r *http.Request) {
		from := r.FormValue(protocol.ParamFailoverFrom)
		if from != "east" || r.FormValue("KeyId") != arn || r.Header.Get("X-Meridian-Min-Index") != "" {
			t.Errorf("got %v with %v, want the same key, the first region's id and no index", r.Form, r.Header)
		}
		respondWith(200, okBody)(w, r)
	})
	params := map[string]string{"KeyId": arn}
	for range 2 { // the second call goes straight to the partner
		if _, err := p.Call(t.Context(), protocol.ActionEncrypt, params, nil); err != nil || len(params) != 1 {
			t.Errorf("got %v, and the caller's parameters are now %v", err, params)
		}
	}
}

// If the region that gets a call denies or throttles it, or says that the key is disabled, the client does not try the
// other region. That also holds for the partner after a failover.
func TestDefiniteRejectionIsFinalInEitherRegion(t *testing.T) {
	for name, rejection := range map[string]http.HandlerFunc{
		"denied":    respondWith(403, deniedBody),
		"disabled":  respondWith(409, `{"Code":"Rejected.Disabled"}`),
		"throttled": respondWith(429, `{"Code":"Rejected.Throttling"}`),
	} {
		p := newTestPair(t)
		p.ownHandler.set(rejection)
		if err := p.decrypt(t); err == nil || p.partner.requests.Load() != 0 {
			t.Errorf("%s in the own region: got %v; want an error, and no request to the partner", name, err)
		}

		p = newTestPair(t)
		wantServedBy(t, p.Client, p.partner)
		p.ownHandler.set(respondWith(200, decryptedBody))
		p.partnerHandler.set(rejection)
		if err := p.decrypt(t); err == nil || p.own.requests.Load() != 1 {
			t.Errorf("%s in the partner: got %v; want an error, and no further request to the own region", name, err)
		}
	}
}

// The client's own region hangs, so the first call fails over. Later calls must go straight to the partner. Meanwhile,
// at most one background request may be waiting to see whether the hanging region is back. Close cancels that request.
func TestNoCallWaitsForAHangingRegionTwice(t *testing.T) {
	p := newTestPair(t)
	arrived := make(chan struct{}, 2)
	p.ownHandler.set(func(w http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		hang(w, r)
	})
	if _, err := p.Call(nearDeadline{t.Context()}, protocol.ActionEncrypt, nil, nil); err != nil {
		t.Fatal(err)
	}
	// These calls must go straight to the partner. In the client's own region, each would hang until the timeout of one
	// hour.
	for range 3 {
		p.elapsed.Add(int64(probeInterval))
		wantServedBy(t, p.Client, p.partner)
	}
	<-arrived
	// Close must cancel the background request to the hanging region, or it would wait for an hour too.
	p.Close()
	if got := p.own.requests.Load(); got > 2 || p.outages.Load() != 1 {
		t.Errorf("got %d requests and %d outages, want one call, one probe and one outage", got, p.outages.Load())
	}
}

// While its own region is down, the client sends calls to the partner region, and checks its own region in the
// background. If that check gets a 503, or a 404 from a proxy, calls keep going to the partner. If the region itself
// responds, with a success or a denial, calls return to it.
func TestCallsReturnOnceTheRegionResponds(t *testing.T) {
	p := newTestPair(t)
	wantServedBy(t, p.Client, p.partner)
	p.runProbe(t)
	p.ownHandler.set(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Del("X-Meridian-Region")
		http.NotFound(w, r) // as a proxy would
	})
	p.runProbe(t)
	p.ownHandler.set(respondWith(200, decryptedBody))
	p.runProbe(t)
	wantServedBy(t, p.Client, p.own)

	p.ownHandler.set(respondWith(503, unavailableBody))
	wantServedBy(t, p.Client, p.partner)
	p.ownHandler.set(respondWith(403, deniedBody))
	p.runProbe(t)
	if err := p.decrypt(t); err == nil || p.outages.Load() != 2 {
		t.Errorf("got %v after %d outages, want the own region's denial after 2", err, p.outages.Load())
	}
}

// The client's own region is down, and the partner does not know the key, or rejects the failover. The key may still
// exist in the client's region, so the error must match ErrUnreachable. The call works as soon as that region is back.
func TestKeyThatThePartnerLacksIsUnavailableAndNotMissing(t *testing.T) {
	for _, body := range []string{
		notFoundBody,
		`{"Code":"Forbidden.AliasNotFound"}`,
		`{"Code":"InvalidParameter.WrongRegion"}`,
		`{"Code":"InvalidParameter","Details":{"Parameter":"FailoverFrom"}}`,
	} {
		p := newTestPair(t)
		p.partnerHandler.set(respondWith(400, body))
		for range 2 { // The second call tries the partner first, and then its own region.
			err := p.decrypt(t)
			if !errors.Is(err, ErrUnreachable) || !errors.As(err, new(*FailoverError)) {
				t.Errorf("%s: got %v, want a FailoverError that matches ErrUnreachable", body, err)
			}
		}
		p.ownHandler.set(respondWith(200, decryptedBody))
		wantServedBy(t, p.Client, p.own)
	}
}

func TestNewReportsEveryMistakeAboutThePartner(t *testing.T) {
	_, err := New(Config{PartnerEndpoints: []string{"west:9410"}, Failover: new(Client)})
	for _, want := range []string{`"west:9410"`, "needs Region", "cannot be used together"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to say %s", err, want)
		}
	}
}

// Each case changes the environment of a client for a pair of regions. It gives the expected Config, or a part of the
// expected error.
func TestConfigFromEnv(t *testing.T) {
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(caFile, []byte("file"), 0o600); err != nil {
		t.Fatal(err)
	}
	paired := Config{
		Endpoints: []string{"https://a", "https://b"}, AccessKeyID: "id", Secret: []byte("secret"), CA: []byte("pem"),
		Region: "east", PartnerEndpoints: []string{"https://c"},
	}
	unpaired := paired
	unpaired.Region = ""
	unpaired.PartnerEndpoints = nil
	withFile := paired
	withFile.CA = []byte("pem\nfile")
	for name, test := range map[string]struct {
		changes map[string]string
		want    Config
		problem string
	}{
		"a pair":                {want: paired},
		"one region":            {changes: map[string]string{protocol.EnvPair: "", protocol.EnvPartnerEndpoint: ""}, want: unpaired},
		"the partner's file":    {changes: map[string]string{protocol.EnvPartnerEndpoint: "https://b"}, want: unpaired},
		"a CA file":             {changes: map[string]string{"MERIDIAN_CA_FILE": caFile}, want: withFile},
		"a missing CA file":     {changes: map[string]string{"MERIDIAN_CA_FILE": caFile + "x"}, problem: "MERIDIAN_CA_FILE"},
		"a corrupt CA":          {changes: map[string]string{"MERIDIAN_CA": "-"}, problem: "Base64"},
		"no endpoint":           {changes: map[string]string{"MERIDIAN_ENDPOINT": ""}, problem: "MERIDIAN_ENDPOINT is not set"},
		"no partner's endpoint": {changes: map[string]string{protocol.EnvPartnerEndpoint: ""}, problem: "is set, but"},
		"one id":                {changes: map[string]string{protocol.EnvPair: "east"}, problem: "two regions"},
		"one id twice":          {changes: map[string]string{protocol.EnvPair: "east,east"}, problem: "two regions"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("MERIDIAN_ENDPOINT", "https://a, https://b\r")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret\r")
			t.Setenv("MERIDIAN_CA", base64.StdEncoding.EncodeToString([]byte("pem")))
			t.Setenv("MERIDIAN_CA_FILE", "")
			t.Setenv(protocol.EnvPair, "east,west")
			t.Setenv(protocol.EnvPartnerEndpoint, "https://c")
			for variable, value := range test.changes {
				t.Setenv(variable, value)
			}
			got, err := ConfigFromEnv()
			if !reflect.DeepEqual(got, test.want) || err != nil && !strings.Contains(err.Error(), test.problem) {
				t.Errorf("got %+v, %v; want %+v and the problem %q", got, err, test.want, test.problem)
			}
		})
	}
}
