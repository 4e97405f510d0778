// Package actions is what the API does. An [Action] is an entry of the action table, a [Call] is one authenticated
// request on its way to an answer, and a [Service] runs calls on the [Backend]: the state and the keys, which a
// cluster.Node has.
//
// It knows nothing of connections, and of a signature only who made it.
package actions
