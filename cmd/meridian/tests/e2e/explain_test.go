package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/membership/authority"
	"meridian/cluster/migrate/agefile"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/command"
)

// Sequences of API actions that several of the commands for paired regions have in common.
const (
	pairChecks = "GetTransportKey DescribeCluster GetTransportKey DescribeCluster " +
		"DescribeFeatureLevel GetCallerIdentity ListTrustedRegions DescribePair " +
		"DescribeFeatureLevel GetCallerIdentity ListTrustedRegions DescribePair " +
		"ListTrustedRegions ListTrustedRegions TrustRegion TrustRegion "
	pairLink = "TrustRegion TrustRegion GetTransportKey GetTransportKey LinkRegion LinkRegion "
	takeover = "TakeOverRegion DescribePair ListReplicatedKeys UpdatePrimaryRegion UpdatePrimaryRegion"
)

// explained is a table of command lines, at least one for each command that calls the API. Each comes with the actions
// that --explain-api must print for it.
var explained = []struct{ line, actions string }{
	{"key create --alias alias/a --protect", "DescribeKey CreateKey CreateAlias SetDeletionProtection"},
	{"key list", "ScanKeys"},
	{"key describe alias/a", "DescribeKey ListAliasesByKeyId DescribeKeyUse"},
	{"key versions alias/a", "DescribeKey ListKeyVersions"},
	{"key rotate alias/a", "CreateKeyVersion"},
	{"key rotate alias/a --every 30d", "DescribeKey UpdateRotationPolicy"},
	{"key enable alias/a", "DescribeKey EnableKey"},
	{"key disable alias/a", "DescribeKey ListAliasesByKeyId DescribeKeyUse DisableKey"},
	{"key delete alias/a --dry-run", "DescribeKey ListAliasesByKeyId DescribeKeyUse ScheduleKeyDeletion"},
	{"key retire alias/a --version 1 --census JSON",
		"DescribeKey ListKeyVersions ListAliasesByKeyId DescribeKeyUse ScheduleKeyDeletion"},
	{"key disable alias/a --everywhere", "DescribeKey ListAliasesByKeyId DescribeKeyUse DisableKey"},
	{"key replica add alias/a --to other", "DescribeKey ReplicateKey"},
	{"key replica add --all --to other", "ListReplicatedKeys ReplicateKey ListRemainingCopies"},
	{"key replica remove alias/a other", "DescribeKey RemoveKeyReplica"},
	{"key replica list", "ListReplicatedKeys"},
	{"key replica list alias/a", "DescribeKeyReplicas"},
	{"key promote alias/a --lost other", "DescribeKey UpdatePrimaryRegion UpdatePrimaryRegion"},
	{"key deleted", "ListDeletedKeys"},
	{"key undelete alias/a", "DescribeKey KeepKeyDisabled"},
	{"key protect alias/a", "DescribeKey SetDeletionProtection"},
	{"key update alias/a --description new", "DescribeKey UpdateKeyDescription"},
	{"key update alias/a --description= --dry-run", "DescribeKey UpdateKeyDescription"},
	{"key tag alias/a", "DescribeKey ListResourceTags"},
	{"key tag alias/a b=c --remove d", "DescribeKey UntagResource TagResource"},
	{"key policy get alias/a", "DescribeKey GetKeyPolicy"},
	{"key policy put alias/a --in JSON", "DescribeKey ListAliasesByKeyId DescribeKeyUse CheckPolicy SetKeyPolicy"},
	{"key export-public alias/a --out OUT", "ListKeyVersions GetPublicKey"},
	{"key import alias/a --in MATERIAL", "DescribeKey GetParametersForImport ImportKeyMaterial"},
	{"key import alias/a --parameters-only OUT", "DescribeKey GetParametersForImport"},
	{"key import alias/a --wrapped WRAPPED --import-token TOKEN", "DescribeKey ImportKeyMaterial"},
	{"key delete-material alias/a", "DescribeKey ListAliasesByKeyId DescribeKeyUse DeleteKeyMaterial"},
	{"region describe --with-access-key", "GetTransportKey DescribeCluster"},
	{
		"region trust https://127.0.0.1:1 --other-access-key-id a --other-secret-file TOKEN",
		"GetTransportKey DescribeCluster GetTransportKey DescribeCluster GetCallerIdentity GetUser GetPolicy " +
			"TrustRegion TrustRegion " +
			"GetUser GetPolicy CreateUser ListTrustedRegions " +
			"CreatePolicy ListPoliciesForUser AttachPolicyToUser ListAccessKeys CreateAccessKey",
	},
	{
		"region trust https://127.0.0.1:1 --other-access-key-id a --other-secret-file TOKEN --both --replicas",
		"GetTransportKey DescribeCluster GetTransportKey DescribeCluster GetCallerIdentity GetUser GetPolicy " +
			"DescribeFeatureLevel ListTrustedRegions DescribeFeatureLevel ListTrustedRegions " +
			"TrustRegion TrustRegion TrustRegion TrustRegion GetTransportKey GetTransportKey LinkRegion LinkRegion " +
			"GetUser GetPolicy CreateUser ListTrustedRegions " +
			"CreatePolicy ListPoliciesForUser AttachPolicyToUser ListAccessKeys CreateAccessKey",
	},
	{
		"region trust https://127.0.0.1:1 --other-access-key-id a --other-secret-file TOKEN --create-user",
		"GetTransportKey DescribeCluster GetTransportKey DescribeCluster GetUser GetPolicy " +
			"TrustRegion TrustRegion GetUser GetPolicy CreateUser ListTrustedRegions " +
			"CreatePolicy ListPoliciesForUser AttachPolicyToUser ListAccessKeys CreateAccessKey",
	},
	{
		"region pair https://127.0.0.1:1 --other-access-key-id a --other-secret-file TOKEN --leave-out-user app",
		pairChecks + "GetUser GetUser ListUsers ListUsers " +
			"ListPairContents CheckPairContents ListPairContents CheckPairContents " +
			pairLink + "PairRegion PairRegion DescribePair DescribePair",
	},
	{
		"region rejoin https://127.0.0.1:1 --other-access-key-id a --other-secret-file TOKEN",
		pairChecks + "ListUsers ListPairContents CheckPairContents ListReplicatedKeys " + pairLink + takeover +
			" RejoinRegion RejoinRegion DescribePair DescribePair",
	},
	{"region handover --to other", "DescribePair HandOverRegion HandOverRegion"},
	{"region takeover --lost other", "DescribePair ListReplicatedKeys ListDeletedKeys " + takeover},
	{"region unpair", "DescribePair UnpairRegion DescribePair"},
	{"region list", "ListTrustedRegions"},
	{"region untrust other", "ListTrustedRegions UntrustRegion"},
	{"region transport-key", "GetTransportKey"},
	{"region transport-key --rotate", "RotateTransportKey GetTransportKey"},
	{"cluster upgrade", "RaiseFeatureLevel"},
	{"cluster upgrade --dry-run", "RaiseFeatureLevel"},
	{"backup save OUT", "SaveBackup"},
	{"backup diff JSON", "SaveBackup"},
	{"seal status", "DescribeKeyring"},
	{"seal wait", "DescribeKeyring"},
	{"seal rotate", "RotateKeyring"},
	{"seal add offline MATERIAL", "DescribeKeyring AddKeyHolder"},
	{"seal remove root --keep MATERIAL", "DescribeKeyring RemoveKeyHolder"},
	{"cluster status", "DescribeCluster"},
	{"cluster token", "CreateJoinToken"},
	{"cluster secret set MATERIAL", "SetJoinSecret"},
	{"cluster secret revoke", "RevokeJoinSecret"},
	{"cluster promote n1", "SetNodeRole"},
	{"cluster demote n1", "SetNodeRole"},
	{"cluster revoke n1", "RevokeNode"},
	{"cluster remove n1", "SetNodeRole"},
	{"cluster transfer-leader", "TransferLeadership"},
	{"cluster renew", "RenewCertificates"},
	{"cluster authority import --cert AUTHORITY --key AUTHORITY", "ImportAuthority"},
	{"public-key alias/a --out OUT", "ListKeyVersions GetPublicKey"},
	{"alias create alias/a alias/b", "DescribeKey CreateAlias"},
	{"alias retarget alias/a alias/b", "DescribeKey UpdateAlias"},
	{"alias list", "ListAliases"},
	{"alias list alias/a", "DescribeKey ListAliasesByKeyId"},
	{"alias delete alias/a", "DescribeKey ListAliasesByKeyId DescribeKeyUse DeleteAlias"},
	{"encrypt alias/a hello --out OUT", "Encrypt"},
	{"encrypt alias/a hello --algorithm SM2PKE", "ListKeyVersions AsymmetricEncrypt"},
	{"decrypt aGVsbG8= --out OUT", "Decrypt"},
	{"decrypt aGVsbG8= --key alias/a", "DescribeKey ListKeyVersions AsymmetricDecrypt"},
	{"file encrypt alias/a --in JSON --out OUT", "Encrypt"},
	{"file decrypt --in AGE --out OUT", "Decrypt"},
	{"file reencrypt alias/a AGE", "Decrypt Encrypt"},
	{"reencrypt alias/a aGVsbG8= --out OUT", "ReEncrypt"},
	{"reencrypt alias/a aGVsbG8= --from-key alias/b", "DescribeKey ListKeyVersions ReEncrypt"},
	{"datakey alias/a --plaintext-out OUT", "GenerateDataKey"},
	{"datakey alias/a --to-public PUBLIC --exported-out OUT", "GenerateAndExportDataKey"},
	{"datakey export aGVsbG8= --to-public PUBLIC --out OUT", "ExportDataKey"},
	{"sign alias/a --in JSON --out OUT", "DescribeKey ListKeyVersions AsymmetricSign"},
	{"sign alias/a --in JSON --algorithm SM2DSA", "ListKeyVersions GetPublicKey AsymmetricSign"},
	{"verify alias/a --in JSON --signature-file TOKEN", "DescribeKey ListKeyVersions AsymmetricVerify"},
	{"sign alias/a --in JSON --algorithm ED25519_SHA_512", "ListKeyVersions AsymmetricSign"},
	{"sign alias/a --in JSON --algorithm ML_DSA_SHAKE_256", "ListKeyVersions GetPublicKey AsymmetricSign"},
	{"mac generate alias/a --in JSON --out OUT", "GenerateMac"},
	{"mac verify alias/a --in JSON --mac-file TOKEN", "VerifyMac"},
	{"user create app --key alias/a --allow encrypt --policy p", "DescribeKey GetUser GetPolicy GetPolicy " +
		"GetCallerIdentity CreateUser CreatePolicy AttachPolicyToUser AttachPolicyToUser CreateAccessKey"},
	{"user allow app --key alias/a --allow encrypt", "DescribeKey DescribeKey GetUser GetPolicy GetPolicy " +
		"ListPoliciesForUser CreatePolicy AttachPolicyToUser CreatePolicyVersion SetDefaultPolicyVersion"},
	{"user allow app --key alias/a --remove", "DescribeKey GetUser GetPolicy GetPolicy " +
		"ListPoliciesForUser CreatePolicyVersion SetDefaultPolicyVersion"},
	{"user env app", "GetUser GetCallerIdentity ListUserTrusts"},
	{"user export app --to other", "GetUser ListDeletedTransfers ListIssuers ExportUser"},
	{"user import USERS", "ImportUser ImportUser"},
	{"user list", "ListUsers ListIssuers"},
	{
		"user create app --issuer ci --subject repo:acme/*",
		"ListIssuers GetUser GetCallerIdentity CreateUser AddUserTrust",
	},
	{"user trust add app --issuer ci --subject repo:acme/*", "GetCallerIdentity AddUserTrust"},
	{"user trust list app", "ListUserTrusts"},
	{"user trust remove app --subject repo:acme/*", "ListUserTrusts RemoveUserTrust"},
	{"user end-sessions app", "EndUserSessions"},
	{"user end-sessions --all --new-secrets", "GetCallerIdentity DescribeUsers EndUserSessions"},
	{"issuer add ci --issuer https://issuer.test --audience meridian", "CreateIssuer"},
	{"issuer update ci --jwks-url https://issuer.test/keys --jwks-ca AUTHORITY", "UpdateIssuer"},
	{"issuer list", "ListIssuers"},
	{"issuer remove ci", "ListIssuers DescribeUsers DeleteIssuer"},
	{"issuer lock-out ci ada", "ListIssuers LockOutPeople ListCreatedCredentials DescribeUsers DescribeRegions ListIssuers"},
	{"issuer unlock ci ada", "ListIssuers UnlockPeople"},
	{"issuer lock-outs ci", "ListLockOuts"},
	{"user grant add app operate", "GetUser ListPoliciesForUser ListAccessKeys ListUserTrusts SetUserGrant"},
	{"user grant remove app operate", "GetUser ListPoliciesForUser ListAccessKeys ListUserTrusts SetUserGrant"},
	{"user login-settings app --client-id cli", "GetUser GetCallerIdentity ListUserTrusts"},
	{"whoami", "GetCallerIdentity"},
	{"user describe app", "GetUser ListPoliciesForUser ListAccessKeys ListUserTrusts " +
		"GetAccessKeyLastUsed DescribeRegions"},
	{"user enable app", "RestrictUser"},
	{"user disable app", "GetUser ListPoliciesForUser ListAccessKeys ListUserTrusts " +
		"GetAccessKeyLastUsed DescribeRegions RestrictUser"},
	{"user limit app --symmetric 1 --dry-run", "RestrictUser"},
	{"user delete app", "GetUser ListPoliciesForUser ListAccessKeys ListUserTrusts " +
		"GetAccessKeyLastUsed DescribeRegions GetPolicy GetPolicy DeleteAccessKey DetachPolicyFromUser DeleteUser"},
	{"ak create app --for 1h", "GetCallerIdentity CreateAccessKey"},
	{"ak list", "ListUsers ListAccessKeys GetAccessKeyLastUsed DescribeRegions"},
	{"ak enable ID", "ListUsers ListAccessKeys UpdateAccessKey"},
	{"ak disable ID --user app", "ListAccessKeys GetAccessKeyLastUsed DescribeRegions UpdateAccessKey"},
	{"ak delete ID --yes --reason test", "ListUsers ListAccessKeys DeleteAccessKey"},
	{"policy put p --in POLICY", "GetPolicy CheckPolicy CreatePolicyVersion"},
	{"policy get p", "GetPolicy"},
	{"policy diff p v1 v2", "GetPolicyVersion GetPolicyVersion"},
	{"policy check p --in POLICY", "CheckPolicy"},
	{"policy check --judge --all", "CheckPolicy JudgeKeyPolicy"},
	{"policy list", "ListPolicies"},
	{"policy versions p", "ListPolicyVersions"},
	{"policy delete p", "ListEntitiesForPolicy DeletePolicy"},
	{"policy attach p app", "ListPoliciesForUser CheckPolicy AttachPolicyToUser"},
	{"policy detach p app", "ListPoliciesForUser CheckPolicy DetachPolicyFromUser"},
	{"audit search --key alias/a --since 24h", "SearchAuditTrail DescribeRegions"},
	{"audit tail --follow", "SearchAuditTrail DescribeRegions"},
	{"audit checkpoint", "GetAuditCheckpoints DescribeRegions"},
	{"audit verify JSON", "SearchAuditTrail"},
	{"explain ID", "ExplainRefusal"},
	{"status", "DescribeRegions"},
	{"bench --actions Decrypt --signature v3", "CreateKey Encrypt Decrypt ScheduleKeyDeletion"},
}

// --explain-api prints a command's signed requests without sending them. It writes no file, and shows neither the
// access key's secret nor key material.
func TestExplainSendsNothing(t *testing.T) {
	clitest.Isolate(t)
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "someone")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "the-secret-of-someone")
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the command sent %s; want no request", r.Header.Get("x-acs-action"))
	}))
	defer node.Close()
	files := explainFiles(t)
	out := filepath.Join(t.TempDir(), "out")
	for _, tc := range explained {
		t.Run(tc.line, func(t *testing.T) {
			args := strings.Fields(tc.line)
			for i := range args {
				if path, ok := files[args[i]]; ok {
					args[i] = path
				} else if args[i] == "OUT" {
					args[i] = out
				}
			}
			var printed bytes.Buffer
			root := command.NewRoot()
			root.SetArgs(append(args, "--explain-api", "--endpoint", node.URL))
			root.SetIn(strings.NewReader(""))
			root.SetOut(&printed)
			root.SetErr(&printed)
			if err := root.Execute(); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(actionsIn(printed.String()), " "); got != tc.actions {
				t.Errorf("printed %q, want %q", got, tc.actions)
			}
			for _, secret := range []string{"the-secret-of-someone", "bWF0ZXJpYWw", "PRIVATE"} {
				if strings.Contains(printed.String(), secret) {
					t.Errorf("the output contains the secret %q", secret)
				}
			}
			if _, err := os.Stat(out); err == nil {
				t.Error("a file was written")
			}
		})
	}
}

// actionsIn returns the actions of the requests that --explain-api has printed.
func actionsIn(text string) (actions []string) {
	for line := range strings.Lines(text) {
		if action, ok := strings.CutPrefix(strings.TrimSpace(line), "x-acs-action: "); ok {
			actions = append(actions, action)
		}
	}
	return actions
}

// explainFiles writes the input files for the command lines in the table "explained". It returns a map from each file's
// placeholder in those lines to its path.
func explainFiles(t *testing.T) map[string]string {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for name, data := range map[string][]byte{
		"AGE":       newAgeFile(t),
		"AUTHORITY": newCA(t),
		"USERS":     []byte(`{"format":"meridian-users/1","users":[{"user":"app"}]}`),
		"POLICY":    []byte(`{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:Encrypt","Resource":"*"}]}`),
		"JSON":      []byte("{}"),
		"MATERIAL":  []byte("material of thirty-two bytes ..."),
		"WRAPPED":   make([]byte, 256),
		"TOKEN":     []byte(base64.StdEncoding.EncodeToString([]byte("token"))),
		"PUBLIC":    pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}),
	} {
		files[name] = filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(files[name], data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// newAgeFile returns what "meridian file encrypt" writes for an empty input: a file in the age format.
func newAgeFile(t *testing.T) []byte {
	t.Helper()
	var file bytes.Buffer
	blob := append([]byte("\x01\x01\x00\x04east"), make([]byte, 88)...) // a valid header, and zeros
	w, err := agefile.Encrypt(&file, func([]byte) ([]byte, error) { return blob, nil })
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// isGroup reports whether a command only groups subcommands.
func isGroup(c *cobra.Command) bool {
	_, group := c.Annotations["meridian-group"]
	return group
}

// Every command that calls the API must have an entry in the table named "explained", above.
func TestEveryCommandThatCallsTheAPIIsExplained(t *testing.T) {
	root := command.NewRoot()
	var tried []string
	for _, tc := range explained {
		c, _, err := root.Find(strings.Fields(tc.line))
		if err != nil {
			t.Fatal(err)
		}
		tried = append(tried, c.CommandPath())
	}
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		calls := c.Flags().Lookup("explain-api") != nil || c.InheritedFlags().Lookup("explain-api") != nil
		isLocal := slices.Contains([]string{"meridian key census", "meridian cluster secret generate"}, c.CommandPath())
		if calls && !isGroup(c) && !isLocal && !c.Hidden && !slices.Contains(tried, c.CommandPath()) {
			t.Errorf("%s has --explain-api, but no entry in the table explained", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(root)
}

// newCA returns a new CA certificate and its key, in PEM.
func newCA(t *testing.T) []byte {
	a, err := authority.New("company", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := a.Key()
	if err != nil {
		t.Fatal(err)
	}
	return append(a.Chain(), key...)
}
