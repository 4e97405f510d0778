// Package kms is the typed client through which the commands and the console call a region. It is the only package
// that knows the parameters and the response bodies of their actions.
//
// A [Client] has one method for each action. A method takes its parameters as arguments or, if there are many, as a
// request struct. It returns the result in the form in which commands print it, so the json tags of the exported types
// are part of the released output, and their api tags name the response's fields: see [decoder]. A list that has pages
// is an iterator, which fetches each page when it is needed.
//
// Package meridian/cluster/api/client, the supported Go API, signs and sends the requests. This package adds the
// behavior of the command line: --explain-api, probes, and retries of throttled calls.
package kms
