// Package actions is the framework in which the API's actions run. It validates parameters, authorizes requests,
// reads and writes the region's state, fills in audit records and maps errors. It knows nothing about connections or
// signatures, only who the caller is.
//
// An [Action] describes one action and points to its handler, and a [Table] holds all of them. A [Call] is one
// authenticated request. A [Service] runs the calls of a node against a [Backend], which *cluster.Node implements.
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
//  4. Add a valid request to the fixtures in package api, whose tests check every action's permissions, parameters,
//     response and audit record.
//  5. Regenerate docs/api.md: go test ./cluster/api -run TestAPIPage -api.page
package actions
