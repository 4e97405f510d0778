package actions_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	diff "github.com/google/go-cmp/cmp"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/errorkind"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/typo"
)

var writePage = flag.Bool("api.page", false, "regenerate docs/api.md from the action table")

// TestAPIPage checks that docs/api.md matches the action table. To regenerate the page, run
//
//	go test ./cluster/api/tests/actions -run TestAPIPage -api.page
func TestAPIPage(t *testing.T) {
	const path = "../../../../docs/api.md"
	want := apiPage()
	if *writePage {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := diff.Diff(want, string(page)); d != "" {
		t.Errorf("docs/api.md differs from the action table (-table +page); regenerate it with go test ./cluster/api/tests/actions -run TestAPIPage -api.page:\n%s", d)
	}
}

// apiPage returns the contents of docs/api.md.
func apiPage() string {
	var b strings.Builder
	fmt.Fprintf(&b, `# API reference

This page is generated from the action table that the server uses to validate requests. For quotas, see [Limits](reference/limits.md). For compatibility with Alibaba Cloud KMS, see [Differences](reference/differences.md).

The protocol is the Alibaba Cloud KMS RPC API, version %s: signed `+
		"`GET` or `POST` requests on path `/`"+`. Responses are JSON, or XML with `+"`Format=XML`"+`. Every response has a `+"`RequestId`"+` in addition to the fields listed here.

- **read** actions are served from the node's local state. **write** actions go through the region's Raft log. **crypto** actions use key material on the node that receives the request. See [Consistency](design/consistency.md).
- A required parameter that is absent or empty returns `+"`MissingParameter`"+`. A value outside its limits returns `+"`InvalidParameter`"+`. The message names the parameter. Unlisted parameters are ignored. Binary values are standard Base64 with padding.
- `+"`CiphertextBlob` and `EncryptedKeyMaterial`"+` may have a trailing line end (CR or LF), which is ignored.
- A key id is a UUID; its ARN is `+"`acs:kms:REGION:ACCOUNT:key/KEYID`"+`. Where an alias is accepted, use `+"`alias/NAME`"+` or its ARN.
- `+"`DryRun=true`"+` runs all checks without performing the action. It always returns an error, which is `+"`DryRunOperationError`"+` if the call would have succeeded.
- In a [paired region](guides/clients.md#paired-regions), a request is meant for the partner if `+"`RegionId`"+` or a key's ARN names that region. `+"`FailoverFrom=REGION`"+` is like `+"`RegionId`"+`, but is rejected unless REGION is the partner.
- Every action can return signature errors and these errors: %s.
- In a paired region, every write can return `+"`Rejected.Replication`"+`, for example outside the home region of its object.

| action | kind | permission |
| --- | --- | --- |
`, protocol.KMSVersion, codeList(everyAction))
	for _, a := range kmsActions {
		fmt.Fprintf(&b, "| [%s](#%s) | %s | %s |\n", a.Name, strings.ToLower(a.Name), a.Kind, permissions(&a))
	}
	for i := range kmsActions {
		documentAction(&b, &kmsActions[i])
	}
	documentRAM(&b)
	documentOwn(&b)
	documentSpecs(&b)
	documentErrors(&b)
	return b.String()
}

func documentRAM(b *strings.Builder) {
	fmt.Fprintf(b, `
## Users and policies

The same endpoint serves the RAM actions, version %s, and the STS actions GetCallerIdentity and AssumeRoleWithOIDC, version %s. A missing permission returns %s. The [access guide](guides/access.md) explains how requests are authorized.

| action | kind | permission |
| --- | --- | --- |
`, protocol.RAMVersion, protocol.STSVersion, codeList([]string{protocol.CodeNoPermission}))
	all := slices.Concat(ramActions, stsActions)
	for _, a := range all {
		fmt.Fprintf(b, "| [%s](#%s) | %s | %s |\n", a.Name, laterAnchor(a.Name), a.Kind, permissions(&a))
	}
	for i := range all {
		documentAction(b, &all[i])
	}
}

// laterAnchor returns the anchor of an action that the page lists after those of the KMS API.
func laterAnchor(name string) string {
	// If the KMS API has an action of the same name, this is the second such heading, and its anchor gets a suffix.
	if findKMSAction(name) != nil {
		return strings.ToLower(name) + "-1"
	}
	return strings.ToLower(name)
}

// documentOwn documents the actions that only Meridian has.
func documentOwn(b *strings.Builder) {
	fmt.Fprintf(b, `
## Meridian's own actions

These actions administer a region, search its [audit log](guides/audit.md), and [migrate](guides/migrate.md) data keys between regions in batches. They have their own API version, %s. They are signed and authorized like every other action.

| action | kind | permission |
| --- | --- | --- |
`, protocol.MeridianVersion)
	for _, a := range meridianActions {
		fmt.Fprintf(b, "| [%s](#%s) | %s | %s |\n", a.Name, laterAnchor(a.Name), a.Kind, permissions(&a))
	}
	fmt.Fprintf(b, `
A batch action takes rows in a body of type `+"`%s`"+`, signed with V3, and takes its parameters in the query string. The response contains rows of the same type. A body has at most %d rows and %d bytes. Package `+"`cluster/protocol/rows`"+` defines the row format. An error in one row is returned as that row's outcome, with a code and a message, and does not affect other rows. An error in the call as a whole is returned like any other API error. Permissions and key state are checked for each row.

The source region encrypts data keys to the destination's transport key with HPKE (RFC 9180, MLKEM768-P256, HKDF-SHA-256, AES-256-GCM), and binds the message to both regions. The migration client cannot decrypt this message. However, it chooses the destination key, so it can read the data keys if it has permission to decrypt or export with any key in the destination.

Both regions return a tag for each data key: the first 16 bytes of an HMAC-SHA-256. The source generates a random HMAC key for each call, and encrypts it to the destination. The message does not prove its sender, so a permitted caller can also send the destination an HMAC key of its own choice. The destination decrypts the ciphertext that it has just created and computes its tag from the result. Equal tags therefore mean equal data keys.
`, rows.ContentType, rows.MaxRows, rows.MaxBytes)
	for i := range meridianActions {
		documentAction(b, &meridianActions[i])
	}
}

// everyAction lists the error codes that any action can return. The action table omits them.
var everyAction = []string{
	protocol.CodeMissingParameter, protocol.CodeInvalidParameter, protocol.CodeForbiddenNoPermission,
	protocol.CodeRejectedThrottling, protocol.CodeServiceUnavailableTemporary, protocol.CodeInternalFailure,
}

func documentAction(b *strings.Builder, a *actions.Action) {
	fmt.Fprintf(b, "\n## %s\n\n%s\n", a.Name, a.Summary)
	if len(a.Params) > 0 {
		b.WriteString("\n| parameter | type | required | values | default |\n| --- | --- | --- | --- | --- |\n")
		for _, p := range a.Params {
			fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", p.Name, typeName(p.Type), needed(p), cell(values(p)), p.Default)
		}
	}
	if len(a.ResponseFields) > 0 {
		b.WriteString("\n| response field | type | notes |\n| --- | --- | --- |\n")
		for _, m := range a.ResponseFields {
			fmt.Fprintf(b, "| %s | %s | %s |\n", m.Path, m.Type, cell(m.Note))
		}
	}
	if states := stateWords(a.States); states != "" {
		fmt.Fprintf(b, "\nRejected in these key states: %s.\n", states)
	}
	if len(a.Errors) > 0 {
		codes := slices.Compact(slices.Sorted(slices.Values(a.Errors)))
		fmt.Fprintf(b, "\nErrors: %s.\n", codeList(codes))
	}
}

func needed(p actions.ParamSpec) string {
	switch {
	case p.OnlyIf != "":
		return "with " + p.OnlyIf
	case p.Required:
		return "yes"
	}
	return ""
}

// values describes a parameter's allowed values or limits, followed by its note.
func values(p actions.ParamSpec) string {
	var parts []string
	switch {
	case p.InvalidReason != "" || p.UnsupportedReason != "":
		return cmp.Or(p.Note, p.InvalidReason+p.UnsupportedReason)
	case len(p.Enum) > 0:
		parts = append(parts, typo.OrList(p.Enum))
	case p.Type == actions.TypeDuration:
		parts = append(parts, "a number followed by d, h, m or s, "+span(time.Duration(p.Min)*time.Second)+" to "+span(time.Duration(p.Max)*time.Second))
	case p.Type == actions.TypeInteger || p.Type == actions.TypeLong:
		if p.Max == 0 {
			parts = append(parts, "from "+actions.Decimal(p.Min))
		} else {
			parts = append(parts, actions.Decimal(p.Min)+" to "+actions.Decimal(p.Max))
		}
	case p.Max > 0 && p.Min == p.Max:
		parts = append(parts, actions.Decimal(p.Max)+" "+unit(p.Type))
	case p.Max > 0:
		parts = append(parts, "at most "+actions.Decimal(p.Max)+" "+unit(p.Type))
	}
	if p.Punctuation != "" {
		parts = append(parts, "letters, digits and `"+p.Punctuation+"`")
	}
	if p.Note != "" {
		parts = append(parts, p.Note)
	}
	return strings.Join(parts, "; ")
}

func span(d time.Duration) string { return actions.Decimal(int64(d.Hours()/24)) + "d" }

// unit returns the unit of a parameter's Max.
func unit(t actions.ParamType) string {
	switch t {
	case actions.TypeString:
		return "characters"
	case actions.TypeList, actions.TypeStructList:
		return "entries"
	}
	return "bytes"
}

func permissions(a *actions.Action) string {
	if a.Name == protocol.ActionAssumeRoleWithOIDC {
		return "a token that the user trusts"
	}
	var all []string
	for _, p := range a.Permissions {
		if p.Resource == protocol.ResourceRegion {
			return "root only"
		}
		all = append(all, "`"+p.Action+"` on `"+string(p.Resource)+"`")
	}
	if all == nil {
		return "a valid signature"
	}
	return strings.Join(all, ", ")
}

func stateWords(r protocol.StateRule) string {
	var all []string
	for _, s := range []struct{ state, code string }{
		{"Enabled", r.Enabled}, {"Disabled", r.Disabled}, {"PendingDeletion", r.PendingDeletion}, {"PendingImport", r.PendingImport},
	} {
		if s.code != "" {
			all = append(all, s.state+" with `"+s.code+"`")
		}
	}
	return strings.Join(all, ", ")
}

func codeList(codes []string) string { return "`" + strings.Join(codes, "`, `") + "`" }

// cell escapes text for a cell of a Markdown table.
func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

func documentSpecs(b *strings.Builder) {
	b.WriteString("\n## Key specs\n\nOAEP uses the algorithm's hash for MGF1 too, and an empty label. " +
		"An SM2PKE ciphertext has the order C1C3C2. [Java's defaults differ](reference/sdks.md) for both.\n")
	b.WriteString("\n| KeySpec | usages | algorithms | in FIPS-only mode |\n| --- | --- | --- | --- |\n")
	for _, spec := range crypto.KeySpecs() {
		a := crypto.AlgorithmOf(spec)
		var algorithms []string
		for _, usage := range a.Usages() {
			algorithms = append(algorithms, crypto.SchemeNames(usage, spec)...)
		}
		for i, e := range a.EncryptionSchemes() {
			algorithms[i] += " (at most " + actions.Decimal(int64(a.MaxPlaintext(e))) + " bytes)"
		}
		served := "supported"
		if !approvedSpecs[spec] {
			served = "rejected"
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", spec, strings.Join(a.Usages(), ", "), strings.Join(algorithms, ", "), served)
	}
	b.WriteString("\nAliyun_AES_256 encrypts with XAES-256-GCM, as specified by C2SP. Aliyun_SM4 encrypts with XSM4-GCM, a non-standard construction specific to Meridian: XAES-256-GCM with the SM4 block cipher in place of AES-256. Each message is encrypted with SM4-GCM (RFC 8998) under a derived key. That key is the SM4-CMAC of four fixed bytes and the first half of a random 24-byte nonce. `crypto/xgcm.go` has the exact definition.\n")
	b.WriteString("\n`GODEBUG=fips140=only` enables FIPS-only mode, which is meant for assessment. For production, see [FIPS 140-3](design/cryptography.md#fips-140-3). In FIPS-only mode RSAES_OAEP_SHA_1 and RSAES_PKCS1_V1_5 are also rejected, and requests must be signed with HMAC-SHA256 or ACS3-HMAC-SHA256.\n")
}

// errorDetails documents protocol.ErrorDetails.
const errorDetails = "Programs should use `Code` and the optional object `Details`, never the wording of `Message`. " +
	"`Details` is a Meridian extension, and each of its fields is optional:" + `

| field | value |
| --- | --- |
| Reason | a more specific cause: InvalidCiphertext, InvalidAsymmetricCiphertext, IncorrectKey, WrongKeyType, FeatureLevelTooLow, VersionTooRecent, Sealed, Corrupt, NoTransportKey, NonceLimit, UnknownIssuerKey, Handover, WriteForPartner, DatedBeforeTakeover, HasReplicas or DisabledEverywhere |
| Parameter | the parameter that is missing, invalid or from another region |
| KeyId | the key whose state, protection or versions caused the error |
| KeyOrigin | that key's origin, with Unsupported.Origin |
| Region, OwnerRegion | the region that responds and the one that owns the key or ciphertext, with InvalidParameter.WrongRegion |
| HomeRegion | the region of the pair that accepts the rejected change |
| ServerTime | the node's clock, with InvalidTimeStamp.Expired |

The reason Corrupt means that the call needs a [corrupt record](runbooks/state-corrupt.md), and that no node of the region
serves an intact state. It accompanies ServiceUnavailableTemporary. In a batch, it fails only the items or rows that need the record,
unless the client can fail over to an intact partner.
`

func documentErrors(b *strings.Builder) {
	b.WriteString("\n## Errors\n\n" + errorDetails + "\n| code | status | message |\n| --- | --- | --- |\n")
	for _, code := range slices.Sorted(maps.Keys(errorkind.ByCode)) {
		status := wire.NewError(code).Status
		fmt.Fprintf(b, "| `%s` | %d %s | %s |\n", code, status, http.StatusText(status), cell(errorkind.ByCode[code].Message))
	}
}

// typeName returns the name of a parameter type in docs/api.md.
func typeName(t actions.ParamType) string {
	switch t {
	case actions.TypeString, actions.TypeVersionID:
		return "string"
	case actions.TypeInteger:
		return "integer"
	case actions.TypeLong:
		return "long"
	case actions.TypeBoolean:
		return "boolean"
	case actions.TypeBase64, actions.TypeBlob:
		return "base64"
	case actions.TypeJSON, actions.TypeContext:
		return "json"
	case actions.TypeDuration:
		return "duration"
	case actions.TypeKeyID:
		return "key-id"
	case actions.TypeAliasName:
		return "alias-name"
	case actions.TypeList:
		return "list"
	case actions.TypeStructList:
		return "list-of-struct"
	}
	return "unknown"
}
