package repo

import (
	"go/constant"
	"go/token"
	"go/types"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/config"
)

// limitFigure ties a number in the docs to a constant in the code. The phrase must occur exactly once in the text, with
// the number and its unit in place of the #.
type limitFigure struct{ phrase, file, constant string }

// limitFigures has the figures of docs/reference/limits.md, in the order of the page.
var limitFigures = []limitFigure{
	{"(`limits.plaintext`) | #", "cluster/protocol/limits.go", "DefaultMaxPlaintextBytes"},
	{"bytes, configurable up to #", "cluster/protocol/limits.go", "MaxPlaintextBytes"},
	{"| data key | #", "cluster/api/actions/crypt/data_key.go", "maxDataKeyBytes"},
	{"| ciphertext | #", "crypto/blob.go", "MaxBlobBytes"},
	{"| encryption context | #", "crypto/context.go", "MaxContextBytes"},
	{"`ED25519_SHA_512` | #", "cluster/protocol/limits.go", "MaxMessageBytes"},
	{"including the query | #", "cluster/api/http.go", "MaxHeaderBytes"},
	{"| body | #", "cluster/api/internal/wire/body.go", "MaxBodyBytes"},
	{"| parameters | #", "cluster/api/internal/wire/parse.go", "MaxParams"},
	{"a nonce of #", "cluster/api/internal/wire/claim_v1.go", "MaxNonceBytes"},
	{"batches.md) | #", "cluster/protocol/limits.go", "MaxBatchItems"},
	{"times its items | #", "cluster/protocol/limits.go", "MaxBatchBytes"},
	{"| user policy | #", "cluster/protocol/limits.go", "MaxPolicyBytes"},
	{"values of a policy | #", "store/policy/parse.go", "MaxWildcardSearchBytes"},
	{"| workload's token | #", "cluster/access/oidc/token.go", "MaxTokenBytes"},
	{"a subject of #", "store/workload/subject.go", "MaxSubjectBytes"},
	{"clock skew of #", "cluster/access/oidc/token.go", "ClockSkew"},
	{"# each for the TLS handshake", "cluster/api/conns/guard.go", "HeaderTimeout"},
	{"# for the whole request", "cluster/api/http.go", "ReadTimeout"},
	{"# to read the response", "cluster/api/http.go", "responseTimeout"},
	{"a second per #", "cluster/api/http.go", "minResponseRate"},
	{"is closed after #", "cluster/api/http.go", "idleTimeout"},
	{"# concurrent streams", "cluster/api/http.go", "maxStreams"},
	{"(`limits.keys`) | #", "cluster/protocol/limits.go", "DefaultMaxKeys"},
	{"(`limits.aliases`) | #", "cluster/protocol/limits.go", "DefaultMaxAliases"},
	{"(`limits.key_versions`) | #", "cluster/protocol/limits.go", "DefaultMaxKeyVersions"},
	{"| versions per key | #", "cluster/api/actions/key/version_create.go", "maxVersions"},
	{"(`limits.version_interval`) | #", "cluster/protocol/limits.go", "DefaultVersionInterval"},
	{"| tags per key | #", "cluster/api/actions/key/tag_params.go", "maxTags"},
	{"# through the AWS API", "cluster/api/internal/aws/tags.go", "maxTags"},
	{"import tokens, valid for #", "cluster/api/actions/key/import_token.go", "importTokenTTL"},
	{"| #; beyond", "cluster/protocol/limits.go", "MaxImportTokens"},
	{"beyond # per key", "store/importtokens.go", "maxKeyTokens"},
	{"(`limits.users`) | #", "cluster/protocol/limits.go", "DefaultMaxUsers"},
	{"access keys per user | #", "cluster/protocol/limits.go", "MaxAccessKeys"},
	{"expire within # days", "cluster/protocol/limits.go", "MaxAccessKeyDays"},
	{"days | #", "cluster/protocol/limits.go", "MaxExpiringAccessKeys"},
	{"(`limits.policies`) | #", "cluster/protocol/limits.go", "DefaultMaxPolicies"},
	{"and # per user", "cluster/protocol/limits.go", "MaxUserPolicies"},
	{"| versions per policy | #", "cluster/api/actions/ram/specs.go", "MaxPolicyVersions"},
	{"| issuers | #", "store/workload/issuer.go", "MaxIssuers"},
	{"# audiences", "store/workload/issuer.go", "MaxAudiences"},
	{"audiences and # keys", "store/workload/issuer.go", "MaxKeys"},
	{"| trusts per user | #", "store/workload/trust.go", "MaxPerUser"},
	{"# including removed ones", "store/workload/trust.go", "MaxStoredPerUser"},
	{"| claims per trust | #", "store/workload/claims.go", "MaxClaims"},
	{"# bytes in total", "store/workload/claims.go", "MaxClaimsBytes"},
	{"| lock-outs per issuer | #", "store/workload/person.go", "MaxLockOuts"},
	{"a user's wildcards | #", "store/workload/trust.go", "MaxDeniedSubjects"},
	{"recovery keys | #", "cluster/keys/custody/draft.go", "MaxOperatorKeys"},
	{"| members | #", "cluster/membership/roster/region.go", "MaxMembers"},
	{"of which # vote", "cluster/membership/roster/region.go", "MaxVoters"},
	{"| join tokens | #", "cluster/membership/roster/tokens.go", "MaxTokens"},
	{"| trusted regions | #", "cluster/protocol/limits.go", "MaxTrustedRegions"},
	{"| regions of one key | #", "store/replica/key.go", "MaxRegions"},
	{"Each lasts #", "store/workload/trust.go", "DefaultSession"},
	{"minutes, configurable up to #", "store/workload/trust.go", "MaxSession"},
	{"one key may have #", "cluster/replicate/message.go", "MaxShareBytes"},
	{"A write waits #", "cluster/replicate/operations.go", "ReplyTimeout"},
	{"# without a response", "cluster/replicate/pair_syncer.go", "AwayAfter"},
	{"can leave out #", "cluster/api/actions/replicas/pair.go", "maxLeftOut"},
	{"the timeout of #", "cluster/api/client/client.go", "DefaultTimeout"},
	{"# for each silent node", "cluster/api/client/config.go", "dialTimeout"},
	{"(`limits.connections_per_address`) | #", "cluster/protocol/limits.go", "DefaultConnectionsPerAddress"},
	{"(`limits.connections`) | #", "cluster/protocol/limits.go", "DefaultConnections"},
	{"(`limits.request_memory`) | #", "cluster/protocol/limits.go", "DefaultRequestMemory"},
	{"nonces per user within #", "store/pair_handover.go", "NonceWindow"},
	{"(`limits.nonces_per_key`) | #", "cluster/protocol/limits.go", "DefaultNoncesPerKey"},
	{"minus one, and # queued", "cluster/api/actions/queue.go", "MaxQueuedAsymmetric"},
	{"private key operations | #", "cluster/api/actions/queue.go", "SlowBatchesPerSlot"},
	{"one smaller, and # queued", "cluster/api/actions/queue.go", "MaxQueuedPairs"},
	{"| writes | #", "cluster/api/actions/queue.go", "MaxConcurrentWrites"},
	{"# queued; on the leader", "cluster/api/actions/queue.go", "MaxQueuedWrites"},
	{"One row may have #", "cluster/migrate/rowfile/jsonl.go", "maxLineBytes"},
	{"# pending", "cluster/node/write.go", "maxPendingWrites"},
	{"half the processors, and # queued", "cluster/api/actions/queue.go", "MaxQueuedExchanges"},
	{"| audit searches | #", "cluster/api/actions/queue.go", "MaxConcurrentSearches"},
	{"# searches queued", "cluster/api/actions/queue.go", "MaxQueuedSearches"},
	{"| time in a queue | #", "cluster/api/actions/queue.go", "MaxWait"},
	{"bits, # |", "cluster/api/actions/queue.go", "MaxLargePairWait"},
	{"| backup downloads | #", "cluster/api/actions/queue.go", "MaxConcurrentBackups"},
	{"`listen.ops` | #", "cmd/meridian/internal/daemon/limits.go", "maxOpsConnections"},
	{"# file descriptors", "cmd/meridian/internal/daemon/limits.go", "reservedFiles"},
	{"# rejections", "cluster/access/activity.go", "MaxRejections"},
	{"# days of key usage", "cluster/audit/usage/counter.go", "Days"},
	{"# unsaved usage counts", "cluster/audit/usage/counter.go", "MaxUnsaved"},
	{"# for HTTP/1.1", "cluster/protocol/limits.go", "DefaultConnectionAge"},
	{"A key policy may have #", "cmd/meridian/internal/command/key/policy.go", "maxPolicyBytes"},
	{"a user export #", "cmd/meridian/internal/command/user/user_import.go", "maxExport"},
	{"a revocation list #", "cluster/backup/revocation_list.go", "maxRevocationFileBytes"},
	{"`key create --like` may have #", "cmd/meridian/internal/command/key/create_like_file.go", "maxKeyListBytes"},
	{"A command makes up to #", "cmd/meridian/internal/cli/concurrently.go", "maxConcurrentCalls"},
}

// otherNumbers lists the phrases, in limits.md and in the checked package comments, whose numbers correspond to no
// constant: names, status codes and estimates.
var otherNumbers = []string{
	"**429**", "gets a 429", "HTTP 431", "a body 413", "HTTP/2", "prefer_http2", "its /64", "version 1 or 2", "port 9412",
	"UTF-8", "UTF-16", "4,096 bits", "65,536 columns",
	"about 10,000", "about 3,000 versions or 400 long aliases", "about 3.3 s", "about 2,000 small calls",
	"less than 2 GB", "500 lines",
	"HTTP/1.1", "a 503", "their 503", "`0s`", "3 s into the outage ends at 9 s, and the next at 27 s",
}

// figurePattern captures a number and its unit, if it has one.
const figurePattern = `\b(\d+(?:,\d{3})*(?: (?:KiB|MiB|ms|s|minutes|hours|days))?)\b`

// withoutUnits rewrites a figure or a constant's value as an expression in bytes or seconds.
var withoutUnits = strings.NewReplacer(
	",", "", " KiB", "<<10", " MiB", "<<20",
	" ms", "*0.001", " s", "", " minutes", "*60", " hours", "*3600", " days", "*86400",
	"time.Millisecond", "0.001", "time.Second", "1", "time.Minute", "60", "time.Hour", "3600",
)

// checkFigure compares a figure with the value of the named constant in file.
func checkFigure(t *testing.T, figure, file, name string) {
	t.Helper()
	value := regexp.MustCompile(`\b` + name + `(?: +=|:) +([^,}/\n]+)`).FindStringSubmatch(readFile(t, file))
	if value == nil {
		t.Errorf("%s has no constant %s", file, name)
		return
	}
	same, err := types.Eval(token.NewFileSet(), nil, token.NoPos, withoutUnits.Replace(figure+"=="+value[1]))
	if err != nil || !constant.BoolVal(same.Value) {
		t.Errorf("the text says %s, but %s in %s is %s (error: %v)", figure, name, file, value[1], err)
	}
}

// checkFigures compares the given figures in a text with their constants in the code. It also checks that any other
// number in the text is listed in otherNumbers.
func checkFigures(t *testing.T, text string, figures []limitFigure) {
	t.Helper()
	text = strings.Join(strings.Fields(text), " ")
	unchecked := text
	for _, limit := range figures {
		pattern := strings.Replace(regexp.QuoteMeta(limit.phrase), "#", figurePattern, 1)
		found := regexp.MustCompile(pattern).FindAllStringSubmatchIndex(text, -1)
		if len(found) != 1 {
			t.Errorf("the text has the phrase %q %d times, want once", limit.phrase, len(found))
			continue
		}
		start, end := found[0][2], found[0][3]
		checkFigure(t, text[start:end], limit.file, limit.constant)
		unchecked = unchecked[:start] + strings.Repeat("#", end-start) + unchecked[end:]
	}
	for _, phrase := range otherNumbers {
		unchecked = strings.ReplaceAll(unchecked, phrase, "")
	}
	for _, excerpt := range regexp.MustCompile(`.{0,30}\b\d.{0,30}`).FindAllString(unchecked, -1) {
		t.Errorf("the number in %q is neither tied to a constant nor in otherNumbers", excerpt)
	}
}

// commentSection returns the text below a heading of the package comment in a doc.go.
func commentSection(t *testing.T, file, heading string) string {
	t.Helper()
	_, section, found := strings.Cut(readFile(t, file), "// # "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", file, heading)
	}
	section, _, _ = strings.Cut(section, "// # ")
	return strings.ReplaceAll(section, "//", "")
}

// The package comments of the API client and the API server each have a section that quotes timeouts and limits. Those
// numbers must equal the constants in the code. Each entry below has a phrase from the comment, with # in place of the
// number, and then the file and name of the constant.
func TestLimitsInPackageCommentsAreWhatTheCodeSays(t *testing.T) {
	silentNodes := commentSection(t, "cluster/api/client/doc.go", "Silent nodes")
	checkFigures(t, silentNodes, []limitFigure{
		{"is silent for #", "cluster/api/client/race.go", "raceDelay"},
		{"After #, a cryptographic call", "cluster/api/client/race.go", "silenceLimit"},
	})
	connections := commentSection(t, "cluster/api/doc.go", "Connections during an outage or a handover")
	checkFigures(t, connections, []limitFigure{
		{"# connections a second", "cluster/api/conn_lifetime.go", "reconnectRate"},
		{"# on one connection", "cluster/api/handover_hold.go", "maxHeldStreams"},
	})
}

// Each number in docs/reference/limits.md must equal its constant in the code (limitFigures), or be listed in
// otherNumbers. The page must also mention every limits.* setting.
func TestLimitsPageIsWhatTheCodeSays(t *testing.T) {
	page := readFile(t, "docs/reference/limits.md")
	checkFigures(t, page, limitFigures)
	for field := range reflect.TypeFor[config.Limits]().Fields() {
		if setting := "`limits." + field.Tag.Get("key") + "`"; !strings.Contains(page, setting) {
			t.Errorf("the page lacks %s", setting)
		}
	}
}
