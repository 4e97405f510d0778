// Package access maps an access key id to the [Identity] of the caller, which has the secret for checking the request's
// signature and the policies for authorizing it.
//
// The root's access keys come from the configuration and are held by [RootIdentities]. Users' access keys and policies
// are in the replicated state, and [Users] looks them up and caches them. The two kinds of ids have different forms, so
// neither can shadow the other. The package also defines the built-in [SystemPolicies].
//
// A workload or a person gets a [Session] from [Users.Exchange]. Sessions are not stored: a session's token names a
// trust of its user, and its secret is a MAC of the token under that trust's secret. So any node can compute the
// secret, and a token alone is useless. The secret does not derive from the keyring, because a stolen host knows the
// region secret forever, and retiring a key-encryption key would end all sessions. An exchange is a read under the
// lease. Nonces, rate limits and memory are charged to the user, so many sessions get no larger share than one.
//
// [Activity] is node-local: it records when each access key was last used, and the most recent rejected requests.
package access
