package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/command"
)

// textInputs has a command line for each flag that names a text file, with the file in angle brackets. The map's key is
// "COMMAND --FLAG", or only the flag if that means the same on all commands. The script text_inputs.txt runs each line
// with the file in every encoding that editors and shells use. A command may fail, as long as it has read the file.
var textInputs = map[string]string{
	"user import FILE":         "user import <users.json>",
	"region trust FILE":        "region trust <regions.yaml>",
	"--access-key-secret-file": "key list --access-key-id root --access-key-secret-file <node/root.secret>",
	"--ca":                     "key list --endpoint $ENDPOINT --ca <node/ca.crt> --access-key-id root --access-key-secret-file node/root.secret",
	"--config":                 "key list --config <profile.json>",
	"server --config":          "config check --config <node/a.yaml>",
	"--regions":                "key list --regions <regions.yaml>",
	"--places":                 "migrate run --db postgres://app@127.0.0.1:1/app --from r1 --to r1 --journal j --places <places.yaml>",
	"--root-key":               "backup check one.backup --root-key <node/root.key>",
	"--recovery-key":           restoreLine + "--recovery-key <node/root.key>",
	"seal add FILE":            "seal add root <node/root.key> --shared --dry-run",
	"--holder":                 "seal add root node/root.key --shared --dry-run --holder <node/root.key>",
	"--keep":                   "seal remove absent --dry-run --keep <node/root.key>",
	"--destroyed":              "backup check one.backup --destroyed <backups/r1.destroyed>",
	"--checkpoint":             "audit verify node/data/a/audit --checkpoint <checkpoint.txt>",
	"policy put --in":          "policy put p --dry-run --in <policy.json>",
	"policy diff --in":         "policy diff p --in <policy.json>",
	"policy check --in":        "policy check --key alias/default --in <key-policy.json>",
	"key policy put --in":      "key policy put alias/default --dry-run --in <key-policy.json>",
	"key create --policy":      "key create --dry-run --policy <key-policy.json>",
	"key create --like":        "key create --dry-run --like <keys.json>",
	"key import --in":          "key import alias/external --dry-run --format hex --in <material.hex>",
	"--jwks":                   "issuer update absent --jwks <jwks.json>",
	"--jwks-ca":                "issuer update absent --discover --jwks-ca <node/ca.crt>",
	"--issuer-ca":              "user login-settings absent --client-id cli --issuer-ca <node/ca.crt>",
	"login SETTINGS":           "login --region absent <login.json>",
	"--wrapped":                "key import alias/external --dry-run --wrapped <wrapped.b64> --import-token parameters/import-token",
	"--import-token":           "key import alias/external --dry-run --wrapped wrapped.b64 --import-token <parameters/import-token>",
	"decrypt --in":             "decrypt --in <blob>",
	"reencrypt --in":           "reencrypt alias/default --in <blob>",
	"datakey export --in":      "datakey export --to-public parameters/public-key.pem --in <blob>",
	"--to-public":              "datakey export --to-public <parameters/public-key.pem> --in blob",
	"--digest-file":            "verify alias/signer --digest-file <digest.txt> --signature-file signature",
	"--signature-file":         "verify alias/signer --digest-file digest.txt --signature-file <signature>",
	"--mac-file":               "mac verify alias/mac --in digest.txt --mac-file <mac>",
	"--other-ca":               "region trust $ENDPOINT --other-ca <node/ca.crt> --other-access-key-id root --other-secret-file node/root.secret",
	"--other-secret-file":      "region trust $ENDPOINT --other-ca node/ca.crt --other-access-key-id root --other-secret-file <node/root.secret>",
	"--api-cert":               restoreLine + "--api-cert <node/a-api.crt> --api-key node/a-api.key --api-ca node/ca.crt",
	"--api-key":                restoreLine + "--api-cert node/a-api.crt --api-key <node/a-api.key> --api-ca node/ca.crt",
	"--api-ca":                 restoreLine + "--api-cert node/a-api.crt --api-key node/a-api.key --api-ca <node/ca.crt>",
	"--root-secret":            startLine + "--dir first --root-secret <node/root.secret>",
	"--join-secret":            startLine + "--dir second --join-secret <node/root.secret>",
	"--node-cert":              joinLine + "--node-cert <node/a-node.crt> --node-key node/a-node.key",
	"--node-key":               joinLine + "--node-cert node/a-node.crt --node-key <node/a-node.key>",
	"--cert":                   "cluster authority import --cert <node/a-api.crt> --key node/a-api.key",
	"--key":                    "cluster authority import --cert node/a-api.crt --key <node/a-api.key>",
}

const (
	restoreLine = "backup restore one.backup --root-key node/root.key --address 127.0.0.1 --dir other --dry-run "
	startLine   = "start --address 127.0.0.1 --port $B --no-start "
	joinLine    = "join $TOKEN --address 127.0.0.1 --dir other --no-start "
)

// notTextInputs lists the file flags that need no test of encodings. They name outputs, data that is read as raw bytes,
// or files that only Meridian writes.
var notTextInputs = []string{
	"--out", "--exported-out", "--plaintext-out", "--metrics-textfile", "--ready-file", "--journal", "--census",
	"encrypt --in", "sign --in", "verify --in", "mac generate --in", "mac verify --in",
	"file encrypt --in", "file decrypt --in",
}

// Each flag that takes a FILE must be listed in textInputs or in notTextInputs. A script tries those in textInputs with
// a byte order mark and in UTF-16, which are easy to forget in a new feature.
func TestEveryFileFlagIsTriedInEveryEncoding(t *testing.T) {
	eachFlag(command.NewRoot(), func(c *cobra.Command, f *pflag.Flag, placeholder string) {
		if placeholder != "FILE" {
			return
		}
		flag := "--" + f.Name
		isListed := func(name string) bool { return textInputs[name] != "" || slices.Contains(notTextInputs, name) }
		if !isListed(flag) && !isListed(strings.TrimPrefix(c.CommandPath(), "meridian ")+" "+flag) {
			t.Errorf("%s %s is in neither textInputs nor notTextInputs; read it with store/textfile", c.CommandPath(), flag)
		}
	})
}
