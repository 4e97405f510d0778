//go:build e2e

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
)

// badRow is a row that a migration cannot move, with the expected error.
type badRow struct {
	id, blob, context string
	text              string // if set, the whole line, in place of the fields above
	code              string
	wantReason        string // part of the expected error message
}

// A migration reports each bad row with its line and reason, copies it to the output unchanged, and still moves the
// good rows. "migrate plan" reports the bad rows that it can detect in advance. The test covers JSON Lines and CSV,
// each with Meridian's own transfer between regions (--way native) and with the public KMS API (--way standard).
func TestMigrationReportsAndKeepsEveryBadRow(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	d := startDev(t, "--regions", "3")
	ready := d.ready()
	from, to, third := d.client(ready.Regions[0]), d.client(ready.Regions[1]), d.client(ready.Regions[2])
	call := func(c *client.Client, action string, params map[string]string, out any) {
		t.Helper()
		if _, err := c.Call(t.Context(), action, params, out); err != nil {
			t.Fatalf("%s: %v", action, err)
		}
	}
	key := func(c *client.Client, params map[string]string) string {
		t.Helper()
		var created struct{ KeyMetadata struct{ KeyId string } }
		call(c, "CreateKey", params, &created)
		return created.KeyMetadata.KeyId
	}
	encrypt := func(c *client.Client, key, context string, size int) string {
		t.Helper()
		params := map[string]string{"KeyId": key, "Plaintext": base64.StdEncoding.EncodeToString(make([]byte, size))}
		if context != "" {
			params["EncryptionContext"] = context
		}
		var encrypted struct{ CiphertextBlob string }
		call(c, "Encrypt", params, &encrypted)
		return encrypted.CiphertextBlob
	}
	transport := key(to, map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"})
	disabled, pending := key(from, nil), key(from, nil)
	good := encrypt(from, "alias/demo", `{"a":"b"}`, 32)
	inDisabled, inPending := encrypt(from, disabled, "", 32), encrypt(from, pending, "", 32)
	call(from, "DisableKey", map[string]string{"KeyId": disabled}, nil)
	call(from, "ScheduleKeyDeletion", map[string]string{"KeyId": pending, "PendingWindowInDays": "7"}, nil)
	// The key id in this ciphertext is changed to an unknown one below, as if its key had been destroyed.
	ofDestroyed, err := base64.StdEncoding.DecodeString(good)
	if err != nil {
		t.Fatal(err)
	}
	corrupt := append([]byte{}, ofDestroyed...)
	corrupt[len(corrupt)-1] ^= 1
	ofDestroyed[4+len(ready.Regions[0].ID)+3] ^= 1
	bad := []badRow{
		{id: "none", blob: "AAAA", code: rowfile.CodeNoBlob, wantReason: "not a Meridian ciphertext"},
		{id: "text", blob: "no Base64", code: rowfile.CodeNoBlob, wantReason: "neither Base64 nor hexadecimal"},
		{id: "damaged", blob: base64.StdEncoding.EncodeToString(corrupt), context: `{"a":"b"}`, code: "InvalidParameter"},
		{id: "region", blob: encrypt(third, "alias/demo", "", 32), code: rowfile.CodeRegion, wantReason: ready.Regions[2].ID},
		{id: "context", blob: good, context: `{"a":"c"}`, code: "InvalidParameter"},
		{id: "no object", blob: good, context: `7`, code: rowfile.CodeContext},
		{id: "disabled", blob: inDisabled, code: "Rejected.Disabled"},
		{id: "pending", blob: inPending, code: "Rejected.PendingDeletion"},
		{id: "destroyed", blob: base64.StdEncoding.EncodeToString(ofDestroyed), code: "Forbidden.KeyNotFound"},
		{id: "good", blob: good, context: `{"a":"b"}`, code: rowfile.CodeDuplicate},
		// This row is bad only with --way standard, which wraps data keys with an RSA key that can take at most 190
		// bytes.
		{id: "large", blob: encrypt(from, "alias/demo", "", 191), code: rowfile.CodeTooLarge, wantReason: "190"},
		{id: "broken", text: `{"id":"broken"`, code: rowfile.CodeSyntax},
		{id: "long", text: `{"note":"` + strings.Repeat("x", 1<<20) + `"}`, code: rowfile.CodeSyntax, wantReason: "1048576"},
	}
	for _, format := range []string{"jsonl", "csv"} {
		for _, method := range []string{journal.MethodNative, journal.MethodStandard} {
			t.Run(format+" "+method, func(t *testing.T) {
				var input []string
				add := func(r badRow) {
					context := r.context
					switch {
					case r.text != "":
						input = append(input, r.text)
					case format == "csv":
						input = append(input, fmt.Sprintf(`%s,%s,"%s",alias/demo`, r.id, r.blob, strings.ReplaceAll(context, `"`, `""`)))
					default:
						if context == "" {
							context = "null"
						}
						input = append(input, fmt.Sprintf(`{"id":"%s","ciphertext":"%s","context":%s,"to":"alias/demo"}`,
							r.id, r.blob, context))
					}
				}
				if format == "csv" {
					input = append(input, "id,ciphertext,context,to")
				}
				add(badRow{id: "good", blob: good, context: `{"a":"b"}`})
				wants := map[int64]badRow{}
				moved := 2
				for _, r := range bad {
					add(r)
					if r.id == "large" && method == journal.MethodNative {
						moved++ // with --way native, a data key of any size can be moved
						continue
					}
					wants[int64(len(input))] = r
				}
				add(badRow{id: "last", blob: good, context: `{"a":"b"}`})
				dir := t.TempDir()
				in, out := filepath.Join(dir, "in."+format), filepath.Join(dir, "out."+format)
				if err := os.WriteFile(in, []byte(strings.Join(input, "\n")+"\n"), 0o600); err != nil {
					t.Fatal(err)
				}
				args := []string{
					in, "--regions", d.readyFile, "--from", ready.Regions[0].ID, "--to", ready.Regions[1].ID,
					"--way", method, "--output", "json", "--quiet",
				}
				if method == journal.MethodStandard {
					args = append(args, "--transport-key", transport)
				}
				var plan, run struct {
					Failing, Moved, Failed int
					Failures               []journal.Failure
				}
				runWithFailedRows(t, &plan, append([]string{"migrate", "plan"}, args...))
				runWithFailedRows(t, &run, append([]string{"migrate", "run", "--out", out}, args...))
				if run.Moved != moved || run.Failed != len(wants) || len(run.Failures) != len(wants) {
					t.Errorf("moved %d rows, failed %d and listed %d failures; want %d moved and %d failed",
						run.Moved, run.Failed, len(run.Failures), moved, len(wants))
				}
				for _, f := range run.Failures {
					if r := wants[f.Line]; f.Code != r.code || !strings.Contains(f.Reason, r.wantReason) || f.ID != r.id && r.text == "" {
						t.Errorf("line %d %q: %s: %s; want %q with %s and %q", f.Line, f.ID, f.Code, f.Reason, r.id, r.code, r.wantReason)
					}
				}
				for _, f := range plan.Failures { // the plan may miss bad rows, but those that it reports must be right
					if r := wants[f.Line]; f.Code != r.code {
						t.Errorf("the plan has line %d: %s: %s; want %s", f.Line, f.Code, f.Reason, r.code)
					}
				}
				// The plan need not find every bad row, but it must find at least seven.
				if plan.Failing < 7 || plan.Failing > len(wants) {
					t.Errorf("the plan predicts %d failed rows, want 7 to %d", plan.Failing, len(wants))
				}
				text, err := os.ReadFile(out)
				if err != nil {
					t.Fatal(err)
				}
				lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
				if len(lines) != len(input) {
					t.Fatalf("the output has %d lines, want %d", len(lines), len(input))
				}
				for line, r := range wants {
					got := lines[line-1]
					isUnchanged := got == r.text
					if r.text == "" {
						isUnchanged = strings.Contains(got, `"`+r.blob+`"`) || strings.Contains(got, ","+r.blob+",")
					}
					if !isUnchanged {
						t.Errorf("line %d of the output is %.100s, want the bad row unchanged", line, got)
					}
				}
			})
		}
	}
}

// runWithFailedRows runs a command that must exit with ExitFailedRows, and decodes its JSON output.
func runWithFailedRows(t *testing.T, into any, args []string) {
	t.Helper()
	out, err := exec.Command(harness.Binary, args...).Output()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != clierr.ExitFailedRows {
		t.Fatalf("%.200s: %v, want exit code 7: %s", strings.Join(args, " "), err, out)
	}
	if err := json.Unmarshal(out, into); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
