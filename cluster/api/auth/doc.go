// Package auth finds out who signed a request, and that it is meant for this node, is of now, and was not seen before.
package auth
