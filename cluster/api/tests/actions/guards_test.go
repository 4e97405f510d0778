package actions_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/aws"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// guardCase is one reason to reject the use of a key, with the error codes that it causes in both APIs.
type guardCase struct {
	name        string
	code        string
	awsCode     string
	appliesTo   func(guardedPath) bool // the kinds of request that are rejected; nil means all
	exemptsRoot bool                   // only users are rejected, not root
	failsWhole  bool                   // a batch fails as a whole, not item by item

	// These fields set up the situation in which the request is rejected.
	changeKey    func(t *testing.T, r *guardRegion, key placeholders) // runs for each key whose use must fail
	changeRegion func(t *testing.T, r *guardRegion)
	context      string // if set, replaces the request's correct encryption context
}

var guardCases = []guardCase{
	{
		name:      "disabled",
		code:      protocol.CodeRejectedDisabled,
		awsCode:   "DisabledException",
		changeKey: func(t *testing.T, r *guardRegion, key placeholders) { r.MoveTo(t, key["$KEY"], "Disabled") },
	},
	{
		name:      "pending deletion",
		code:      protocol.CodeRejectedPendingDeletion,
		awsCode:   apitest.AWSInvalidState,
		changeKey: func(t *testing.T, r *guardRegion, key placeholders) { r.MoveTo(t, key["$KEY"], "PendingDeletion") },
	},
	{
		name:         "expired material",
		appliesTo:    hasImportedKey,
		code:         protocol.CodeRejectedPendingImport,
		awsCode:      apitest.AWSInvalidState,
		changeRegion: func(_ *testing.T, r *guardRegion) { r.Clock.Advance(materialLifetime) },
	},
	{
		name:      "deleted material",
		appliesTo: hasImportedKey,
		code:      protocol.CodeRejectedPendingImport,
		awsCode:   apitest.AWSInvalidState,
		changeKey: func(t *testing.T, r *guardRegion, key placeholders) {
			r.OK(t, "DeleteKeyMaterial", params{"KeyId": key["$KEY"]})
		},
	},
	{
		name:      "material never imported",
		code:      protocol.CodeRejectedPendingImport,
		awsCode:   apitest.AWSInvalidState,
		appliesTo: func(p guardedPath) bool { return p.key == symmetricKind && !p.decrypts },
		changeRegion: func(t *testing.T, r *guardRegion) {
			key := r.guarded[symmetricKind]
			key["$KEY"] = r.KeyIn(t, "PendingImport")
			r.OK(t, "UpdateAlias", params{"AliasName": key["$ALIAS"], "KeyId": key["$KEY"]})
		},
	},
	{
		name:         "no permission",
		code:         apitest.Forbidden,
		awsCode:      apitest.AWSDenied,
		exemptsRoot:  true,
		changeRegion: func(t *testing.T, r *guardRegion) { r.caller.May(t, r.allowSpareKeys()) },
	},
	{
		name:        "Deny in the key policy",
		code:        apitest.Forbidden,
		awsCode:     apitest.AWSDenied,
		exemptsRoot: true,
		changeKey: func(t *testing.T, r *guardRegion, key placeholders) {
			denial := apitest.Deny("kms:*", "*", apitest.Whom("user/"+r.caller.User))
			r.SetKeyPolicy(t, key["$KEY"], apitest.Allow("kms:*", "*", apitest.Whom("*")), denial)
		},
	},
	{
		name:      "wrong context for the ciphertext",
		code:      protocol.CodeInvalidParameter,
		awsCode:   "InvalidCiphertextException",
		appliesTo: func(p guardedPath) bool { return p.decrypts },
		context:   wrongContext,
	},
	{
		name:        "wrong context for the policy",
		code:        apitest.Forbidden,
		awsCode:     apitest.AWSDenied,
		appliesTo:   func(p guardedPath) bool { return p.key == symmetricKind },
		exemptsRoot: true,
		context:     wrongContext,
		changeRegion: func(t *testing.T, r *guardRegion) {
			condition := apitest.When("StringEquals", "kms:EncryptionContext:app", "pay")
			r.caller.May(t, r.allowSpareKeys(), apitest.Allow("*", "*", condition))
		},
	},
	{
		name:         "no lease",
		code:         protocol.CodeServiceUnavailableTemporary,
		awsCode:      "KMSInternalException",
		failsWhole:   true,
		changeRegion: func(_ *testing.T, r *guardRegion) { r.NoLease = true },
	},
}

func hasImportedKey(p guardedPath) bool { return crypto.AlgorithmOf(p.key.spec).CanImport() }

// TestEveryGuardOnEveryPath tries each reason to reject the use of a key (a guard, such as a disabled key) with each
// kind of request that uses key material (a path). Every request is first sent before the reason applies, and must
// succeed. That shows that the request is valid, and fills any cache that could later let it through. Once the reason
// applies, the request must fail with the guard's error code.
func TestEveryGuardOnEveryPath(t *testing.T) {
	tier.Slow(t)
	for _, guard := range guardCases {
		t.Run(guard.name, func(t *testing.T) {
			r := newGuardRegion(t)
			paths := allGuardedPaths()
			if guard.appliesTo != nil {
				paths = slices.DeleteFunc(paths, func(p guardedPath) bool { return !guard.appliesTo(p) })
			}
			for _, path := range paths {
				r.check(t, r.caller, path, guardCase{name: "control"})
			}
			if guard.changeRegion != nil {
				guard.changeRegion(t, r)
			}
			if guard.changeKey != nil {
				for kind, key := range r.guarded {
					if slices.ContainsFunc(paths, func(p guardedPath) bool { return p.key == kind }) {
						guard.changeKey(t, r, key)
					}
				}
			}
			for _, path := range paths {
				r.check(t, r.caller, path, guard)
				if !guard.exemptsRoot {
					r.check(t, r.Root(), path, guard)
				}
			}
		})
	}
}

// allGuardedPaths returns the requests in guardedPaths, plus a batch version of each one whose action has a batch form.
func allGuardedPaths() []guardedPath {
	paths := slices.Clone(guardedPaths)
	for _, a := range api.Actions().All() {
		for _, path := range guardedPaths {
			if a.Single != nil && !path.isAWS && path.action == a.Single.Name {
				path.action = a.Name
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// check sends the given kind of request, and requires that it fail with the guard's error code. A guard without a code
// means that the request must succeed.
func (r *guardRegion) check(t *testing.T, caller *apitest.Harness, path guardedPath, guard guardCase) {
	t.Helper()
	key := r.guarded[path.key]
	neighbor := r.spare[path.key]
	if guard.context != "" {
		neighbor = key
		key = apitest.With(key, "$CONTEXT", guard.context)
	}
	request := r.fill(path.request, key)

	// A batch gets four items: valid, rejected, rejected, valid. Neither kind of item may affect the one after it. The
	// rejected item comes twice, because the second lookup of a key uses a cache.
	items := []params{request}
	want := []string{guard.code}
	if guard.code != "" && !guard.failsWhole && !path.isAWS && takesItems(apitest.Entry(path.action)) {
		valid := r.fill(path.request, neighbor)
		items = []params{valid, request, request, valid}
		want = []string{"", guard.code, guard.code, ""}
	}

	var response apitest.Reply
	var got []string
	switch {
	case path.isAWS:
		response = caller.CallAWS(t, path.action, awsFieldsOf(request))
		got = []string{response.Code}
		want = []string{guard.awsCode}
	case apitest.Entry(path.action).TakesRows:
		response, got = r.sendRows(t, caller, path.action, items)
	case apitest.Entry(path.action).Single != nil:
		response = caller.Call(t, path.action, params{"Items": apitest.JSONArray(t, items...)})
		for _, item := range response.Items() {
			got = append(got, item.Code)
		}
	default:
		response = caller.Call(t, path.action, request)
		got = []string{response.Code}
	}
	if guard.failsWhole {
		got = []string{response.Code}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: %s %s (AWS: %t, root: %t) returned the codes %q; want %q\nresponse: %.300q",
			guard.name, path.action, path.variant, path.isAWS, caller.User == "", got, want, response.Raw)
	}
}

func takesItems(a *actions.Action) bool { return a.TakesRows || a.Single != nil }

// actionsWithoutPath lists the actions and AWS operations that TestEveryGuardOnEveryPath does not have to send. Each
// map key is the reason for exempting the actions in its value.
var actionsWithoutPath = map[string]string{
	"use no key": "GenerateRandom GetRandomPassword",
	"create or delete material, under state rules of their own": `CreateKey CreateKeyVersion RotateKeyOnDemand
		GetParametersForImport ImportKeyMaterial DeleteKeyMaterial DeleteImportedKeyMaterial`,
	"manage replicas, also of disabled keys": "ReplicateKey RemoveKeyReplica UpdatePrimaryRegion",
	"change metadata": `EnableKey DisableKey ScheduleKeyDeletion CancelKeyDeletion KeepKeyDisabled
		UpdateKeyDescription SetDeletionProtection UpdateRotationPolicy EnableKeyRotation DisableKeyRotation
		CreateAlias UpdateAlias DeleteAlias TagResource TagResources UntagResource UntagResources
		SetKeyPolicy PutKeyPolicy`,
	"read metadata": `DescribeKey DescribeKeys DescribeKeyVersion DescribeKeyReplicas DescribeKeyUse GetKeyPolicy
		GetKeyLastUsage GetKeyRotationStatus ListKeys ListKeyVersions ListKeyRotations ListKeyPolicies ListKeyUsers ListGrants
		ListAliases ListAliasesByKeyId ListResourceTags ListTagResources`,
}

// This test keeps TestEveryGuardOnEveryPath complete. Each action on a key must be either among the requests that it
// sends (guardedPaths), or exempt (actionsWithoutPath). The rule covers every AWS operation, and every other action
// that is cryptographic, depends on a key's state, or needs a permission on a key.
func TestEveryActionOnAKeyHasAGuardedPath(t *testing.T) {
	paths := allGuardedPaths()
	exempt := strings.Fields(strings.Join(slices.Collect(maps.Values(actionsWithoutPath)), " "))
	requirePath := func(api, name string, matches func(guardedPath) bool) {
		if slices.ContainsFunc(paths, matches) == slices.Contains(exempt, name) {
			t.Errorf("%s (%s) must be in exactly one of guardedPaths and actionsWithoutPath", name, api)
		}
	}
	isOnKey := func(p protocol.Permission) bool { return p.Resource == protocol.ResourceKey }
	for _, a := range api.Actions().All() {
		hasStateRule := a.States != protocol.StateRule{}
		if a.Kind == protocol.KindCrypto || hasStateRule || slices.ContainsFunc(a.Permissions, isOnKey) {
			served := apitest.Entry(a.Name + "@" + a.Version)
			requirePath(a.Version, a.Name, func(p guardedPath) bool {
				return !p.isAWS && apitest.Entry(p.action) == served
			})
		}
	}
	for _, operation := range aws.Operations() {
		requirePath("AWS", operation, func(p guardedPath) bool { return p.isAWS && p.action == operation })
	}
}
