package repo

import (
	"go/ast"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/store/storetest/tier"
)

const secretVariablesFile = "cmd/meridian/tests/repo/testdata/secret-variables.txt"

// unwipedSecrets lists the reviewed exceptions of TestSecretsAreWiped, by reason.
var unwipedSecrets = map[string][]string{
	"it is empty on that path": {
		"cli/dataio.Flags.WriteResult: b (early return)",
		"cluster/api/actions/key.newMaterial: material (early return)",
		"cluster/backup.Manifest.OpenKeyring: ring (early return)",
		"command/crypt.NewEncryptCommand: result.Plaintext",
		"command/crypt.asymmetricFlags.tryVersions: result.Plaintext",
		"command/crypt.decryptRequest.sendWithFailover: _",
		"command/crypt.reencryptFlags.reencryptInRegion: result.Plaintext",
		"command/setup.host.checkProvider: key",
		"crypto.convertPrivateKey: material",
		"store/seal.readKey: raw (early return)",
	},
	"its memory has another owner": {
		"cluster/api/actions/crypt.handleImportDataKeys: tagKey",
		"cluster/audit.Recorder.keys: digests",
		"cluster/keys.Unsealer.dropRetiredKEKs: ring",
		"cluster/keys.Unsealer.install: earlier",
		"cluster/keys.Unsealer.install: ring",
		"cluster/keys.withRing: closed",
		"cluster/keys.withRing: ring (early return)",
		"cluster/migrate/remote.MoveIn.decryptRouted: decrypted",
		"store/textfile.ReadSecret: data (early return)",
	},
	"it is a test value, or no secret": {
		"cluster/api/actions/key.parseTagToken: position",
		"command/backup.keyTrial.checkEncapsulation: got",
		"command/backup.keyTrial.checkEncapsulation: want",
		"command/backup.keyTrial.checkEncryption: result.Plaintext",
		"command/backup.keyTrial.checkKeyAgreement: got",
		"command/backup.keyTrial.checkKeyAgreement: want",
		"command/crypt.rewrapRoute.findDestination: _",
		"crypto.checkEncryption: decrypted",
		"crypto.sm2Public.encryptWith: mask",
		"crypto.workspace.release: w.aad (early return)",
	},
	"the command keeps the credential in a string, which cannot be wiped": {
		"target.AccessKeyFile.Read: text",
		"target.resolveSecretRef: secret",
		"command/migrate.databaseURL: value (early return)",
		"command/region.otherRegionFlags.readSecret: secret",
	},
}

// shortName returns the full name of a function without its punctuation and common prefixes.
var shortName = strings.NewReplacer("meridian/cmd/meridian/internal/", "", "meridian/", "", "(", "", "*", "", ")", "").Replace

// droppedSecrets returns the secrets that the program's functions may drop, as "FUNCTION: VARIABLE". untyped names
// further variables that hold a secret, by function. The test fails if one of those does not exist.
func (p *program) droppedSecrets(t *testing.T, untyped map[string][]string) findings {
	t.Helper()
	dropped := findings{}
	seen := map[string]map[string]bool{}
	for name, declaration := range p.declarations {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || function.Body == nil {
			continue
		}
		name = shortName(name)
		flow := p.followSecrets(function, untyped[name])
		seen[name] = flow.seen
		for secret := range flow.dropped {
			delete(flow.dropped, secret+returnsEarly)
		}
		for secret, position := range flow.dropped {
			dropped[name+": "+secret] = position
		}
	}
	for function, variables := range untyped {
		for _, variable := range variables {
			if !seen[function][variable] {
				t.Errorf("%s has no variable %s: put the present names into %s", function, variable, secretVariablesFile)
			}
		}
	}
	return dropped
}

// Key material and plaintexts must not outlive their use, or a core dump would reveal them. So a function that gets a
// secret must wipe it, return it or store it, on every path. A secret is a value of one of the types in secretType, or
// a variable that secretVariablesFile names.
func TestSecretsAreWiped(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	untyped := map[string][]string{}
	for line := range strings.Lines(readFile(t, secretVariablesFile)) {
		if function, variables, _ := strings.Cut(line, ":"); !strings.HasPrefix(line, "#") {
			untyped[function] = strings.Fields(variables)
		}
	}
	isInside := func(path string) bool {
		// The demo has only made-up data.
		return strings.HasPrefix(path, "meridian/") && path != "meridian/"+commands+"dev"
	}
	dropped := loadProgram(t, "meridian/cmd/meridian", isInside).droppedSecrets(t, untyped)
	exceptions := slices.Concat(slices.Collect(maps.Values(unwipedSecrets))...)
	for _, secret := range slices.Sorted(maps.Keys(dropped)) {
		if !slices.Contains(exceptions, secret) {
			t.Errorf("%s is left in memory at %s.\nWipe or close it, or add it to unwipedSecrets under the reason why "+
				"that is not needed.", secret, dropped[secret])
		}
	}
	for _, exception := range exceptions {
		if _, isDropped := dropped[exception]; !isDropped {
			t.Errorf("%q is no longer an exception: remove it from unwipedSecrets", exception)
		}
	}
}

// The analysis of TestSecretsAreWiped runs here on the sample package testdata/wiping. It must report exactly the
// functions whose names start with "drops".
func TestDroppedSecretsAreFound(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const sample = "meridian/cmd/meridian/tests/repo/testdata/wiping"
	prefix := shortName(sample) + "."
	untyped := map[string][]string{prefix + "dropsBytes": {"text"}, prefix + "wipesBytes": {"text"}}
	dropped := loadProgram(t, sample, func(path string) bool { return path == sample }).droppedSecrets(t, untyped)
	var got []string
	for _, secret := range slices.Sorted(maps.Keys(dropped)) {
		got = append(got, strings.TrimPrefix(secret, prefix))
	}
	want := []string{
		"dropsAfterUse: secret",
		"dropsBytes: text",
		"dropsInLoop: secret",
		"dropsOnFailure: secret (early return)",
		"dropsUnnamed: _",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("dropped secrets (-want +got):\n%s", diff)
	}
}
