// Package actions is the framework in which the API's actions run. It validates parameters, authorizes requests,
// reads and writes the region's state, fills in audit records and maps errors. It knows nothing about connections or
// signatures, only who the caller is.
//
// An [Action] describes one action and points to its handler, and a [Table] holds all of them. A [Call] is one
// authenticated request. A [Service] runs the calls of a node against a [Backend], which *node.Node implements.
//
// The actions themselves are in five packages, which import this one and never each other: key (key management),
// crypt (cryptography), replicas (multi-region keys), ram (users and policies) and admin (operating the region). Package api builds the table.
//
// # Authorization
//
// Package protocol declares the permissions of each action, and authorize.go evaluates them. The root user is always
// allowed. For other users, a request is authorized in two places:
//
//   - [Call.Run] checks the permissions that are not on a key, before it calls the handler.
//   - The handler checks the permissions on a key, because only it knows which key the request refers to. It does so
//     by finding the key with [Call.FindKey], [Call.FindKeyByID] or [Call.ReadKey], or for a write with
//     [Call.AuthorizeKeyWrite]. The permission is checked before the caller can learn whether the key exists.
//
// A read is authorized on the same view (a consistent snapshot of the state) that it is served from. A write carries
// the log index at which it was authorized. If the user, its policies or the key's tags and policy have changed since,
// the state machine rejects the command, and the call is authorized and handled again; see [ErrConflict].
//
// # How to add an action
//
//  1. In package protocol, add the name to action_names.go, and the kind and permissions to action_table.go. The
//     order there is the order in docs/api.md.
//  2. In one of those packages, declare an [Action] with the parameters, response fields and error codes, and add it
//     to that package's function Actions.
//  3. Write the handler below the entry. It gets validated parameters from [Call.Param], reads with [Call.Read] or
//     writes with [Call.Propose], and adds its fields to Call.Response. A function that is given a view may run more
//     than once, and nothing from the Call may be kept after the handler returns.
//  4. Describe the action in cluster/api/testdata/actions.json or ram-actions.json, including its state_matrix row. New
//     error codes go in cluster/protocol/errorkind and testdata/errors.json, and [ToAPIError] maps errors to them. A test must
//     produce every declared code.
//  5. Add new permissions to policycatalog/system_policies.go, and parameters worth recording to auditedParamNames.
//  6. Add a valid request to the fixtures in api/tests/apitest. Tests then check every action's permissions, parameters,
//     response and audit record. Call the action in .ci/sdk/go-classic and .ci/sdk/go-v3.
//  7. For the command line, add a typed method to package kms, the subcommand, its entry in its package's Results, and
//     a script in cmd/meridian/tests/e2e/testdata/script. Its dry run makes each write through kms.Client.CheckOnlyIf.
//  8. Regenerate docs/api.md: go test ./cluster/api/tests/actions -run TestAPIPage -api.page
//
// A cryptographic action also has a rule in protocol.StateRuleOf, calls CheckKeyState, returns ErrDryRun before the work
// of a dry run, and queues asymmetric work with RunAsymmetric, without blocking inside it.
// Add it to benchActions.
//
// A new kind of write also needs these:
//
//   - A body in store/storepb/command.proto, at a new feature level (see docs/contributing/formats.md), and a case in
//     store/apply.go. Applying must be deterministic: no clock, randomness or map order.
//   - [Action.Authorize], if its handler checks more than the declared permissions, so that dry runs check that too.
//   - A case in setBody, and in the generator in store/property_test.go.
//   - An entry in allowedWhenLow in cluster/node/write_disk.go, if it must be accepted on a nearly full disk.
//   - If it changes a key, a restriction to the key's home region in checkPairAllows. A new property follows to a partner
//     only if store/pair_send.go sends it and store/pair_follow*.go applies it.
package actions
