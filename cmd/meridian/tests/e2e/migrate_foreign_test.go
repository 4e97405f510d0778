//go:build e2e

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// anotherService makes a region look like another vendor's KMS. It serves only the public API, and its ciphertexts are
// opaque: the key's id, as in Alibaba Cloud's documentation, followed by scrambled bytes.
func anotherService(t *testing.T, region *client.Client) (endpoint string) {
	t.Helper()
	// The function hide makes a ciphertext opaque, and the function show reverses that. A key id has 36 characters.
	hide := func(blob, key string) string {
		raw, err := base64.StdEncoding.DecodeString(blob)
		if err != nil {
			t.Error(err)
		}
		for i := range raw {
			raw[i] ^= 0xa5
		}
		return base64.StdEncoding.EncodeToString(append([]byte(key), raw...))
	}
	show := func(blob string) string {
		raw, err := base64.StdEncoding.DecodeString(blob)
		if err != nil || len(raw) < 36 {
			return blob
		}
		for i := range raw {
			raw[i] ^= 0xa5
		}
		return base64.StdEncoding.EncodeToString(raw[36:])
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusOK
		response := map[string]any{}
		reject := func(e *client.Error) {
			status = e.Status
			response = map[string]any{"Code": e.Code, "Message": e.Message, "RequestId": e.RequestID}
		}
		action := r.Header.Get("x-acs-action")
		if err := r.ParseForm(); err != nil || r.Header.Get("x-acs-version") == client.MeridianVersion {
			reject(&client.Error{
				Status: http.StatusBadRequest, Code: "InvalidVersion", Message: "Specified parameter Version is not valid.",
			})
		} else {
			params := map[string]string{}
			for name := range r.Form {
				params[name] = r.Form.Get(name)
			}
			if blob, ok := params["CiphertextBlob"]; ok && (action != "ReEncrypt" || params["SourceKeyId"] == "") {
				params["CiphertextBlob"] = show(blob)
			}
			var apiErr *client.Error
			if _, err := region.Call(r.Context(), action, params, &response); errors.As(err, &apiErr) {
				reject(apiErr)
			} else if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			if blob, ok := response["CiphertextBlob"].(string); ok {
				response["CiphertextBlob"] = hide(blob, response["KeyId"].(string))
			}
		}
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(response) // the client may have exited
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// A migration that uses only the public KMS API (the "standard" method) works if the source, the destination or both
// are another vendor's KMS. Of 21 rows, 20 must move and verify, and the malformed one must fail. A second run on the
// output must move nothing.
func TestMigrateAnotherService(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	r := harness.StartRegions(t, 2, 1, "export.allow=any")
	clients := [2]*client.Client{r.Client(r.Layout.Regions[0]), r.Client(r.Layout.Regions[1])}
	var keys, transports [2]string
	for i, c := range clients {
		keys[i] = harness.CreateKey(t, c)
		harness.Must[struct{}](t, c, "CreateAlias", map[string]string{"KeyId": keys[i], "AliasName": "alias/pay"})
		pair := harness.Must[harness.KeyResponse](t, c, "CreateKey",
			map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"})
		transports[i] = pair.KeyMetadata.KeyId
	}
	dir := t.TempDir()
	own := func(i int) target.ReadyRegion {
		region := r.Layout.Regions[i]
		return target.ReadyRegion{ID: region.ID, CAFile: region.CAFile, Endpoints: []string{region.Nodes[0].Endpoint()}}
	}
	foreign := func(i int) target.ReadyRegion {
		return target.ReadyRegion{ID: r.Layout.Regions[i].ID, Endpoints: []string{anotherService(t, clients[i])}}
	}
	for name, sides := range map[string][2]target.ReadyRegion{
		"from": {foreign(0), own(1)},
		"to":   {own(0), foreign(1)},
		"both": {foreign(0), foreign(1)},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(dir, name+".json")
			if err := (&target.ReadyFile{Regions: sides[:]}).Write(file); err != nil {
				t.Fatal(err)
			}
			meridian := func(code int, args ...string) string {
				t.Helper()
				args = append(args, "--regions", file, "--from", sides[0].ID, "--to", sides[1].ID, "--transport-key", transports[1])
				c := exec.Command(harness.Binary, append([]string{"migrate"}, args...)...)
				c.Env = append(os.Environ(),
					"ALIBABA_CLOUD_ACCESS_KEY_ID="+devregion.AccessKeyID,
					"ALIBABA_CLOUD_ACCESS_KEY_SECRET="+devregion.AccessKeySecret)
				out, err := c.CombinedOutput()
				if got := c.ProcessState.ExitCode(); got != code {
					t.Fatalf("%v: exit code %d, want %d (%v)\n%s", args, got, code, err, out)
				}
				return string(out)
			}
			source := clients[0]
			if sides[0].CAFile == "" {
				var err error
				source, err = client.New(client.Config{
					Endpoints: sides[0].Endpoints, AccessKeyID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret),
				})
				if err != nil {
					t.Fatal(err)
				}
				defer source.Close()
			}
			var rows strings.Builder
			for i := range 20 {
				generated := harness.Must[struct{ CiphertextBlob string }](t, source, "GenerateDataKeyWithoutPlaintext",
					map[string]string{"KeyId": "alias/pay", "EncryptionContext": `{"app":"pay"}`})
				to := ""
				if i%2 == 0 {
					to = `,"to":"alias/pay"`
				}
				fmt.Fprintf(&rows, `{"id":"%d","ciphertext":"%s","context":{"app":"pay"}%s}`+"\n", i, generated.CiphertextBlob, to)
			}
			fmt.Fprintln(&rows, `{"id":"bad","ciphertext":"AAAA"}`)
			input, output := filepath.Join(dir, name+".jsonl"), filepath.Join(dir, name+".moved.jsonl")
			if err := os.WriteFile(input, []byte(rows.String()), 0o600); err != nil {
				t.Fatal(err)
			}
			// If the source is another vendor's KMS, "migrate plan" cannot parse its ciphertexts, and so cannot tell
			// that the last row is bad.
			plan := meridian(7, "plan", input)
			if !strings.Contains(plan, "to move 20, kept 0, would fail 1; standard method") &&
				!strings.Contains(plan, "to move 21, kept 0, would fail 0; standard method") {
				t.Errorf("plan printed\n%s\nwant 20 or 21 rows to move with the standard method", plan)
			}
			wantOutput := func(want string, code int, args ...string) {
				t.Helper()
				if out := meridian(code, args...); !strings.Contains(out, want) {
					t.Errorf("%v printed\n%s\nwant %q", args, out, want)
				}
			}
			wantOutput("rows 21: moved 20, kept 0, failed 1; done", 7, "run", input, "--out", output)
			wantOutput("rows 21: moved 20, compared 20, equal 20", 0, "verify", input, "--out", output, "--sample", "20", "--open")
			wantOutput("rows 21: moved 0, kept 20, failed 1; done", 7, "run", output, "--out", output+".again", "--way", "standard")
			c := exec.Command(harness.Binary, "migrate", "report", output+".journal")
			page, err := c.CombinedOutput()
			if err != nil {
				t.Errorf("report: %v\n%s", err, page)
			}
			const sawPlaintext = "yes during verify, which held them in plaintext in its memory: started 1 times"
			for _, want := range []string{keys[0], keys[1], sawPlaintext} {
				if !strings.Contains(string(page), want) {
					t.Errorf("the report lacks %q:\n%s", want, page)
				}
			}
		})
	}
}
