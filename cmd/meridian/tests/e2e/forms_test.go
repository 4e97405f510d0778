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
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/migrate/remote"
	"meridian/cmd/meridian/internal/migrate/report"
	"meridian/cmd/meridian/tests/harness"
)

// What one verb takes every verb takes, and what one refuses all refuse: for each kind of input there is a table of its forms, and
// each form goes through the verbs that read it. The tables share two regions.
func TestFormsByVerb(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	u := newUser(t)
	u.try("ciphertexts", ciphertextsByVerb)
	u.try("quoting", each(quotingForms, user.movesRows))
	u.try("names", each(nameForms, user.movesRows))
	u.try("own columns", each(ownColumnForms, user.movesRows))
	u.try("contexts", each(contextForms, user.movesRows))
	u.try("context files", contextFilesByVerb)
	u.try("whole files", each(fileForms, user.movesRows))
	u.try("refused files", each(refusedFiles, user.isRefused))
	u.try("texts", textsByVerb)
	u.try("public keys", publicKeysByVerb)
	u.try("credentials", each(lineEnds, user.signsIn))
	u.try("YAML", each(refusedYAML, user.isToldTheLine))
	u.try("TLS files", each(badTLSFiles, user.isToldTheFile))
	u.try("digits as material", each(digitsForms, user.refusesDigits))
}

// user types commands in a folder, and has two regions.
type user struct {
	*testing.T
	from, to side
	regions  string // the file of them
	dir      string
	stdin    string
	env      []string
}

// side is one of the regions.
type side struct {
	cli.ReadyRegion
	client *client.Client
	keys   map[string]string // ids by alias
}

const demoKey, otherKey = "alias/demo", "alias/other"

func newUser(t *testing.T) user {
	d := startDev(t, "--regions", "2")
	sideOf := func(r cli.ReadyRegion) side {
		c := d.client(r)
		demo, other := harness.Must[harness.KeyResponse](t, c, "DescribeKey", map[string]string{"KeyId": demoKey}).KeyMetadata.KeyId, harness.CreateKey(t, c)
		harness.Must[struct{}](t, c, "CreateAlias", map[string]string{"AliasName": otherKey, "KeyId": other})
		return side{r, c, map[string]string{demoKey: demo, otherKey: other}}
	}
	return user{T: t, from: sideOf(d.ready().Regions[0]), to: sideOf(d.ready().Regions[1]), regions: d.readyFile}
}

// try runs a subtest in a folder of its own.
func (u user) try(name string, test func(user)) {
	u.Run(name, func(t *testing.T) {
		t.Parallel()
		u.T, u.dir = t, t.TempDir()
		test(u)
	})
}

// each makes a test of a table.
func each[F any](forms map[string]F, test func(user, F)) func(user) {
	return func(u user) {
		for name, form := range forms {
			u.try(name, func(u user) { test(u, form) })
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

// types runs a command that has to end with a code and to say something, and returns its standard output. $FROM and $TO in it are
// the flags that name a region, $BOTH those of a move.
func (u user) types(line string, code int, says string) string {
	u.Helper()
	flags := map[string][]string{
		"$FROM": {"--regions", u.regions, "--region", u.from.ID},
		"$TO":   {"--regions", u.regions, "--region", u.to.ID},
		"$BOTH": {"--regions", u.regions, "--from", u.from.ID, "--to", u.to.ID},
	}
	ctx, cancel := context.WithTimeout(u.Context(), clitest.Timeout) // a server that should refuse may serve
	defer cancel()
	c := exec.CommandContext(ctx, harness.Binary)
	for word := range strings.FieldsSeq(line) {
		if c.Args = append(c.Args, flags[word]...); flags[word] == nil {
			c.Args = append(c.Args, word)
		}
	}
	var out, said strings.Builder
	c.Dir, c.Stdin, c.Stdout, c.Stderr = u.dir, strings.NewReader(u.stdin), &out, &said
	c.Env = append([]string{"HOME=" + u.dir, "XDG_RUNTIME_DIR=" + u.dir, "MERIDIAN_DIR=" + os.Getenv("MERIDIAN_DIR")}, u.env...)
	if err := c.Run(); c.ProcessState.ExitCode() != code || !strings.Contains(out.String()+said.String(), says) {
		u.Fatalf("%s: %v, want exit code %d and %q:\n%s%s", line, err, code, says, &out, &said)
	}
	return out.String()
}

// asks runs a command for its result.
func asks[T any](u user, line string, code int, says string) (result T) {
	u.Helper()
	u.check(json.Unmarshal([]byte(u.types(line+" --output json", code, says)), &result))
	return result
}

// sealedKey is a data key of the source, under demoKey.
type sealedKey struct {
	CiphertextBlob, Plaintext []byte
	KeyVersionId              string
}

var base64Of = base64.StdEncoding.EncodeToString

// dataKey makes one whose Base64 shows its alphabet, so that its form is not left to chance.
func (u user) dataKey(context string) sealedKey {
	u.Helper()
	for {
		k := harness.Must[sealedKey](u, u.from.client, "GenerateDataKey", map[string]string{"KeyId": demoKey, "EncryptionContext": context})
		if strings.ContainsAny(base64Of(k.CiphertextBlob), "+/") {
			return k
		}
	}
}

// opens wants a ciphertext to be of a key and a context, and the Plaintext that the API answers.
func (u user) opens(in side, ciphertext, alias, context, plaintext string) {
	u.Helper()
	got := harness.Must[harness.CryptResponse](u, in.client, "Decrypt", map[string]string{"CiphertextBlob": strings.TrimSpace(ciphertext), "EncryptionContext": context})
	if got.KeyId != in.keys[alias] || got.Plaintext != plaintext {
		u.Errorf("it holds %.50q under %s, want %.50q under %s, %s", got.Plaintext, got.KeyId, plaintext, alias, in.keys[alias])
	}
}

// outcome is what becomes of the rows of a place.
type outcome struct{ Rows, Moved, Kept, Skipped, Failed int64 }

func (o outcome) exit() int {
	if o.Failed > 0 {
		return 7
	}
	return 0
}

// moves takes a place through all verbs that read rows. Those that fail are rows that cannot be read, for the reason given.
func (u user) moves(place, out string, want outcome, reason string) {
	u.Helper()
	want.Rows = want.Moved + want.Skipped + want.Failed
	u.counts(place, want, reason)
	plan := asks[remote.Plan](u, "migrate plan $BOTH "+place, want.exit(), reason)
	planned := outcome{Rows: plan.Rows, Kept: plan.Kept, Skipped: plan.Skipped, Failed: plan.Failing}
	for _, g := range plan.Groups {
		planned.Moved += g.Rows
	}
	if ran := asks[outcome](u, "migrate run $BOTH "+place+" "+out, want.exit(), reason); planned != want || ran != want {
		u.Fatalf("plan %+v, run %+v, want %+v", planned, ran, want)
	}
	u.verifies(place+" "+out, want.Moved)
}

func (u user) verifies(places string, moved int64) {
	u.Helper()
	u.types("migrate verify $BOTH "+places, 0, fmt.Sprintf("moved %d, compared %[1]d, equal %[1]d\n", moved))
}

// counts wants the census to find every ciphertext, and retire to refuse for them.
func (u user) counts(place string, want outcome, reason string) {
	u.Helper()
	census := asks[report.Census](u, "key census "+place, want.exit(), reason)
	counted := slices.ContainsFunc(census.Counts, func(n report.Count) bool { return n.Key == u.from.keys[demoKey] && n.Blobs == want.Moved })
	if census.Rows != want.Moved+want.Failed || census.Unreadable != want.Failed || counted != (want.Moved > 0) {
		u.Errorf("census %+v, want %+v", census, want)
	}
	if !strings.HasPrefix(place, "--dir") {
		place = "--census " + place
	}
	refusal := fmt.Sprintf("is still needed by %d of %d rows", want.Moved, census.Rows)
	if want.Moved == 0 {
		refusal = "they might still need"
	}
	u.types(retireDemo+place, 6, refusal)
}

const (
	retireDemo = "key retire alias/demo $FROM --version 1 --dry-run "
	keysFolder = "--dir keys --glob *.dek"
)

// rollsBack wants the files of keysFolder as they were, byte for byte.
func (u user) rollsBack(files map[string]string) {
	u.Helper()
	u.types("migrate rollback --journal keys.journal", 0, fmt.Sprintf("restored %d,", len(files)))
	for name, was := range files {
		if is := u.read(name); is != was {
			u.Errorf("%s is %q after the rollback, and was %q", name, is, was)
		}
	}
}

func withMark(text string) string { return "\ufeff" + text }

func inUTF16(text string) string {
	var b bytes.Buffer
	for _, unit := range utf16.Encode([]rune(withMark(text))) {
		b.Write([]byte{byte(unit), byte(unit >> 8)})
	}
	return b.String()
}
