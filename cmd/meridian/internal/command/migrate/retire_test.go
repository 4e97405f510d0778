package migrate

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

var (
	retiredKey     = crypto.KeyID{1}
	oldVersion     = crypto.VersionID{1}
	primaryVersion = crypto.VersionID{2}
)

// retiringRegion is a fake region that has one key, retiredKey. It records whether that key's deletion was scheduled.
type retiringRegion struct {
	callsPerQuery int64 // how much the key's call count rises with each DescribeKeyUse
	calls         atomic.Int64
	isDeleted     atomic.Bool
}

func (r *retiringRegion) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	switch request.Header.Get("x-acs-action") {
	case protocol.ActionDescribeKey:
		fmt.Fprintf(w, `{"KeyMetadata":{"KeyId":%q,"KeySpec":"Aliyun_AES_256","KeyState":"Enabled","PrimaryKeyVersion":%q}}`,
			retiredKey, primaryVersion)
	case protocol.ActionListKeyVersions:
		fmt.Fprintf(w, `{"TotalCount":2,"KeyVersions":{"KeyVersion":[{"KeyVersionId":%q},{"KeyVersionId":%q}]}}`,
			primaryVersion, oldVersion)
	case protocol.ActionDescribeKeyUse:
		fmt.Fprintf(w, `{"Calls":%d}`, r.calls.Add(r.callsPerQuery))
	case protocol.ActionScheduleKeyDeletion:
		r.isDeleted.Store(true)
		fmt.Fprint(w, `{}`)
	default:
		fmt.Fprint(w, `{}`)
	}
}

// rowUnder returns a row with a ciphertext of a key's old version.
func rowUnder(t *testing.T, key crypto.KeyID) string {
	cipher, err := crypto.NewXAES(make([]byte, crypto.KeyBytes))
	if err != nil {
		t.Fatal(err)
	}
	header := crypto.Header{Algorithm: cipher.Algorithm(), Region: "east", KeyID: key, VersionID: oldVersion}
	blob, err := crypto.SealBlob(nil, cipher, header, crypto.Context{}, []byte("data key"))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`{"id":"1","ciphertext":%q}`+"\n", base64.StdEncoding.EncodeToString(blob))
}

// The retire command scans rows.jsonl for ciphertexts of a key. It schedules the key's deletion only if:
//   - the file has rows
//   - all rows are recognized, or --allow-unreadable is set
//   - no row needs the key
//   - the key's call count is not rising, or --allow-in-use is set
func TestRetireDeletesOnlyAnUnneededKey(t *testing.T) {
	const unknown = `{"id":"2","ciphertext":"AAAA"}`
	moved := rowUnder(t, crypto.KeyID{2})
	for _, test := range []struct {
		name, rows, flags string
		callsPerQuery     int64
		wantError         string // empty if the key must be deleted
	}{
		{name: "all rows moved", rows: moved},
		{name: "a row left", rows: moved + rowUnder(t, retiredKey), wantError: "still needed"},
		{name: "no rows", wantError: "no rows found"},
		{name: "an unknown row", rows: moved + unknown, wantError: "not recognized"},
		{name: "an allowed unknown row", rows: moved + unknown, flags: "--allow-unreadable"},
		{name: "the primary version", rows: moved, flags: "--version 2", wantError: "rotate the key first"},
		{name: "a pattern without a directory", rows: moved, flags: "--glob *", wantError: "requires --dir"},
		{name: "in use", rows: moved, callsPerQuery: 1, wantError: "was used since"},
		{name: "an allowed use", rows: moved, callsPerQuery: 1, flags: "--allow-in-use"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Chdir(clitest.Isolate(t))
			region := &retiringRegion{callsPerQuery: test.callsPerQuery}
			server := httptest.NewServer(region)
			defer server.Close()
			t.Setenv("MERIDIAN_ENDPOINT", server.URL)
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
			if err := os.WriteFile("rows.jsonl", []byte(test.rows), 0o600); err != nil {
				t.Fatal(err)
			}
			shared := &cli.APICommand{}
			command := NewRetireCommand(shared)
			shared.AddTo(command)
			command.SilenceUsage = true
			command.SetOut(t.Output())
			command.SetErr(t.Output())
			command.SetArgs(strings.Fields("alias/old --census rows.jsonl --yes --reason test " + test.flags))

			err := command.ExecuteContext(t.Context())
			wantDeleted := test.wantError == ""
			if (err == nil) != wantDeleted || !strings.Contains(fmt.Sprint(err), test.wantError) {
				t.Errorf("got the error %v, want %q", err, test.wantError)
			}
			if got := region.isDeleted.Load(); got != wantDeleted {
				t.Errorf("deleted is %t, want %t", got, wantDeleted)
			}
		})
	}
}

// A partner that has not confirmed a deletion may still serve the key, so its result must not be "done".
func TestPairResultsNameAPendingPartner(t *testing.T) {
	k := kms.Key{MultiRegion: &kms.KeyRegions{Regions: []string{"east", "west"}}}
	k.Region = "west"
	want := []kms.RegionResult{
		{Region: "west", Result: protocol.OrderDone, State: "PendingDeletion"},
		{Region: "east", Result: protocol.OrderUnknown},
	}
	if got := pairResults(k, "east"); !slices.Equal(got, want) {
		t.Errorf("pairResults = %+v, want %+v", got, want)
	}
}
