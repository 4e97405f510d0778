//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/census"
	"meridian/cluster/migrate/remote"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
)

// Users write the same input in many forms: a ciphertext in Base64 or hex, a CSV file from Excel, a secret with a
// trailing newline. All commands that read one kind of input must accept and reject the same forms. Each subtest covers
// one kind, and passes each form in its table to every such command. The subtests share two regions.
func TestAllCommandsAcceptTheSameInputForms(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	u := newUser(t)
	u.subtest("ciphertexts", checkCiphertextForms)
	u.subtest("quoting", each(quotingForms, user.movesRows))
	u.subtest("names", each(nameForms, user.movesRows))
	u.subtest("own columns", each(ownColumnForms, user.movesRows))
	u.subtest("contexts", each(contextForms, user.movesRows))
	u.subtest("context files", checkContextFiles)
	u.subtest("whole files", each(fileForms, user.movesRows))
	u.subtest("rejected files", each(rejectedFiles, user.rejectsFile))
	u.subtest("plaintexts that are not Base64", checkTextPlaintexts)
	u.subtest("public keys", checkPublicKeyForms)
	u.subtest("credentials", each(lineEnds, user.signsIn))
	u.subtest("YAML", each(rejectedYAML, user.reportsYAMLLine))
	u.subtest("TLS files", each(badTLSFiles, user.reportsBadTLSFile))
	u.subtest("digits as material", each(digitsForms, user.rejectsHexAsRawMaterial))
}

// user simulates a person who runs meridian commands in a directory, against two regions.
type user struct {
	*testing.T
	from, to side
	regions  string // the path of the file that tells the CLI how to reach the regions
	dir      string
	stdin    string
	env      []string
}

// side is the source or the destination region.
type side struct {
	target.ReadyRegion
	client *client.Client
	keys   map[string]string // ids by alias
}

const demoKey, otherKey = "alias/demo", "alias/other"

func newUser(t *testing.T) user {
	d := startDev(t, "--regions", "2")
	sideOf := func(r target.ReadyRegion) side {
		c := d.client(r)
		demo := harness.Must[harness.KeyResponse](t, c, "DescribeKey", map[string]string{"KeyId": demoKey}).KeyMetadata.KeyId
		other := harness.CreateKey(t, c)
		harness.Must[struct{}](t, c, "CreateAlias", map[string]string{"AliasName": otherKey, "KeyId": other})
		return side{r, c, map[string]string{demoKey: demo, otherKey: other}}
	}
	return user{T: t, from: sideOf(d.ready().Regions[0]), to: sideOf(d.ready().Regions[1]), regions: d.readyFile}
}

// subtest runs a parallel subtest in a new directory.
func (u user) subtest(name string, test func(user)) {
	u.Run(name, func(t *testing.T) {
		t.Parallel()
		u.T = t
		u.dir = t.TempDir()
		test(u)
	})
}

// each returns a test that runs one subtest for each entry in a table of input forms.
func each[F any](forms map[string]F, test func(user, F)) func(user) {
	return func(u user) {
		for name, form := range forms {
			u.subtest(name, func(u user) { test(u, form) })
		}
	}
}

func (u user) check(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u user) write(name, text string) {
	u.Helper()
	path := filepath.Join(u.dir, name)
	u.check(os.MkdirAll(filepath.Dir(path), 0o700))
	u.check(os.WriteFile(path, []byte(text), 0o600))
}

func (u user) read(name string) string {
	u.Helper()
	text, err := os.ReadFile(filepath.Join(u.dir, name))
	u.check(err)
	return string(text)
}

// mustRun runs a command line and returns its standard output. The command must exit with the given code, and print
// wantText. $FROM and $TO stand for the flags that select a region, and $BOTH for the flags of a migration between
// them.
func (u user) mustRun(line string, code int, wantText string) string {
	u.Helper()
	flags := map[string][]string{
		"$FROM": {"--regions", u.regions, "--region", u.from.ID},
		"$TO":   {"--regions", u.regions, "--region", u.to.ID},
		"$BOTH": {"--regions", u.regions, "--from", u.from.ID, "--to", u.to.ID},
	}
	ctx, cancel := context.WithTimeout(u.Context(), clitest.Timeout) // ends a server that starts by mistake
	defer cancel()
	c := exec.CommandContext(ctx, harness.Binary)
	for word := range strings.FieldsSeq(line) {
		if expanded := flags[word]; expanded != nil {
			c.Args = append(c.Args, expanded...)
		} else {
			c.Args = append(c.Args, word)
		}
	}
	var out, stderr strings.Builder
	c.Dir = u.dir
	c.Stdin = strings.NewReader(u.stdin)
	c.Stdout = &out
	c.Stderr = &stderr
	c.Env = append([]string{"HOME=" + u.dir, "XDG_RUNTIME_DIR=" + u.dir, "MERIDIAN_DIR=" + os.Getenv("MERIDIAN_DIR")}, u.env...)
	if err := c.Run(); c.ProcessState.ExitCode() != code || !strings.Contains(out.String()+stderr.String(), wantText) {
		u.Fatalf("%s: %v, want exit code %d and %q:\n%s%s", line, err, code, wantText, &out, &stderr)
	}
	return out.String()
}

// runJSON is like mustRun, but adds --output json and returns the decoded result.
func runJSON[T any](u user, line string, code int, wantText string) (result T) {
	u.Helper()
	u.check(json.Unmarshal([]byte(u.mustRun(line+" --output json", code, wantText)), &result))
	return result
}

// wrappedDataKey is a data key that the source region has generated under demoKey.
type wrappedDataKey struct {
	CiphertextBlob, Plaintext []byte
	KeyVersionId              string
}

var base64Of = base64.StdEncoding.EncodeToString

// dataKey generates a data key whose ciphertext contains + or /, so that standard and URL-safe Base64 always differ.
func (u user) dataKey(context string) wrappedDataKey {
	u.Helper()
	for {
		params := map[string]string{"KeyId": demoKey, "EncryptionContext": context}
		k := harness.Must[wrappedDataKey](u, u.from.client, "GenerateDataKey", params)
		if strings.ContainsAny(base64Of(k.CiphertextBlob), "+/") {
			return k
		}
	}
}

// wantDecrypts checks that a region decrypts a ciphertext to plaintext, with the given key and context.
func (u user) wantDecrypts(in side, ciphertext, alias, context, plaintext string) {
	u.Helper()
	params := map[string]string{"CiphertextBlob": strings.TrimSpace(ciphertext), "EncryptionContext": context}
	got := harness.Must[harness.CryptResponse](u, in.client, "Decrypt", params)
	if got.KeyId != in.keys[alias] || got.Plaintext != plaintext {
		u.Errorf("decrypted %.50q with key %s, want %.50q with %s (%s)", got.Plaintext, got.KeyId, plaintext, alias, in.keys[alias])
	}
}

// outcome counts the rows of a migration by result.
type outcome struct{ Rows, Moved, Kept, Skipped, Failed int64 }

// exit returns the exit code of a command with this outcome: 7 (clierr.ExitFailedRows) if any row failed.
func (o outcome) exit() int {
	if o.Failed > 0 {
		return 7
	}
	return 0
}

// migrateAndVerify passes one input to five commands: "key census", "key retire", "migrate plan", "migrate run" and
// "migrate verify". All must agree on the counts of rows. Any failed rows must be reported as unreadable for the given
// reason.
func (u user) migrateAndVerify(source, out string, want outcome, reason string) {
	u.Helper()
	want.Rows = want.Moved + want.Skipped + want.Failed
	u.wantCensus(source, want, reason)
	plan := runJSON[remote.Plan](u, "migrate plan $BOTH "+source, want.exit(), reason)
	planned := outcome{Rows: plan.Rows, Kept: plan.Kept, Skipped: plan.Skipped, Failed: plan.Failing}
	for _, g := range plan.Groups {
		planned.Moved += g.Rows
	}
	ran := runJSON[outcome](u, "migrate run $BOTH "+source+" "+out, want.exit(), reason)
	if planned != want || ran != want {
		u.Fatalf("plan %+v, run %+v, want %+v", planned, ran, want)
	}
	u.wantVerified(source+" "+out, want.Moved)
}

func (u user) wantVerified(places string, moved int64) {
	u.Helper()
	u.mustRun("migrate verify $BOTH "+places, 0, fmt.Sprintf("moved %d, compared %[1]d, equal %[1]d\n", moved))
}

// wantCensus checks that "key census" counts every ciphertext in the given input, and that "key retire" therefore
// refuses to retire the key version that they need.
func (u user) wantCensus(source string, want outcome, reason string) {
	u.Helper()
	got := runJSON[census.Census](u, "key census "+source, want.exit(), reason)
	counted := slices.ContainsFunc(got.Counts, func(n census.Count) bool {
		return n.Key == u.from.keys[demoKey] && n.Blobs == want.Moved
	})
	if got.Rows != want.Moved+want.Failed || got.Unreadable != want.Failed || counted != (want.Moved > 0) {
		u.Errorf("census %+v, want %+v", got, want)
	}
	if !strings.HasPrefix(source, "--dir") {
		source = "--census " + source
	}
	wantError := fmt.Sprintf("is still needed by %d of %d rows", want.Moved, got.Rows)
	if want.Moved == 0 {
		wantError = "they might still need"
	}
	u.mustRun(retireDemo+source, 6, wantError)
}

const (
	retireDemo   = "key retire alias/demo $FROM --version 1 --dry-run "
	keysDirFlags = "--dir keys --glob *.dek"
)

// rollBackAndCompare rolls back the migration of a directory, and checks that each file has its original bytes.
func (u user) rollBackAndCompare(files map[string]string) {
	u.Helper()
	u.mustRun("migrate rollback --journal keys.journal --regions "+u.regions, 0, fmt.Sprintf("restored %d,", len(files)))
	for name, was := range files {
		if is := u.read(name); is != was {
			u.Errorf("%s is %q after the rollback, and was %q", name, is, was)
		}
	}
}

func withBOM(text string) string { return "\ufeff" + text }

func inUTF16(text string) string {
	var b bytes.Buffer
	for _, unit := range utf16.Encode([]rune(withBOM(text))) {
		b.Write([]byte{byte(unit), byte(unit >> 8)})
	}
	return b.String()
}
