package protocol

import "slices"

// API versions. A request names a version and an action, and the pair selects the handler.
const (
	KMSVersion      = "2016-01-20" // key management
	RAMVersion      = "2015-05-01" // users and policies
	STSVersion      = "2015-04-01" // the caller's identity, and sessions
	MeridianVersion = "2026-11-01" // the actions that Alibaba Cloud does not have
)

// Action describes an API action as far as clients and policies need to know it. The server's table in package actions
// adds the parameters, the response fields and the handler.
type Action struct {
	Version string
	Name    string
	Kind    Kind
	// Permissions lists the permissions that the caller needs, all of them. If it is empty, every authenticated caller
	// may use the action.
	Permissions []Permission
	// HasContext is set if a request can carry an encryption context, which a policy condition can test.
	HasContext bool
	// BatchOf names the action that this one runs for each entry of the parameter Items. It is empty for other actions.
	BatchOf string
}

// Kind says whether an action changes the region's state. That decides whether a client may retry the action, and
// where the server records the request's nonce.
type Kind string

const (
	// KindRead actions are served from the node's local state.
	KindRead Kind = "read"
	// KindWrite actions go through the region's Raft log.
	KindWrite Kind = "write"
	// KindCrypto actions use key material on the local node and change no state.
	KindCrypto Kind = "crypto"
)

// Permission is the permission to perform Action on a resource of the given form.
type Permission struct {
	Action   string // such as kms:Encrypt
	Resource Resource
}

// Resource is the form of a resource's ARN, with upper-case placeholders for its variable parts.
type Resource string

// The resources on which permissions are checked.
const (
	ResourceKeys     Resource = "acs:kms:REGION:ACCOUNT:key" // the container of all keys
	ResourceKey      Resource = "acs:kms:REGION:ACCOUNT:key/KEYID"
	ResourceAliases  Resource = "acs:kms:REGION:ACCOUNT:alias" // the container of all aliases
	ResourceAlias    Resource = "acs:kms:REGION:ACCOUNT:alias/NAME"
	ResourceAll      Resource = "*" // the account as a whole
	ResourceUsers    Resource = "acs:ram:*:ACCOUNT:user/*"
	ResourceUser     Resource = "acs:ram:*:ACCOUNT:user/USERNAME"
	ResourcePolicies Resource = "acs:ram:*:ACCOUNT:policy/*"
	ResourcePolicy   Resource = "acs:ram:*:ACCOUNT:policy/POLICYNAME"

	// ResourceRegion marks a permission that only the root user has. No policy can grant it, because the action gives
	// access to all keys or cannot be undone. See also [IsOperatorPermission].
	ResourceRegion Resource = "the region"
)

var allActions = slices.Concat(
	withVersion(KMSVersion, kmsActions),
	withVersion(RAMVersion, ramActions),
	withVersion(STSVersion, stsActions),
	withVersion(MeridianVersion, meridianActions),
)

// withVersion sets the version of every action in place and returns the same slice.
func withVersion(version string, actions []Action) []Action {
	for i := range actions {
		actions[i].Version = version
	}
	return actions
}

// Actions returns the actions of all API versions. The caller must not modify the result.
func Actions() []Action { return allActions }

// LookupAction returns the action that has this version and name. Both are case-sensitive.
func LookupAction(version, name string) (action Action, found bool) {
	for _, action := range allActions {
		if action.Version == version && action.Name == name {
			return action, true
		}
	}
	return Action{}, false
}

// IsWrite reports whether the named action may change the region's state, in which case a retry is not safe. An
// unknown action counts as a write.
func IsWrite(name string) bool {
	i := slices.IndexFunc(allActions, func(action Action) bool { return action.Name == name })
	return i < 0 || allActions[i].Kind == KindWrite
}

// ParamItems is the parameter that holds the items of a batch action, as a JSON array of objects.
const ParamItems = "Items"

// IsBatch reports whether the named action takes the parameter Items.
func IsBatch(name string) bool {
	return slices.ContainsFunc(kmsActions, func(action Action) bool {
		return action.Name == name && action.BatchOf != ""
	})
}
