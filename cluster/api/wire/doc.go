// Package wire turns bytes into a [Request], and a result into the bytes of an [Answer] or an [Error]. It knows no secret and no
// action, and believes nothing of what a request claims.
//
// Requests carry plaintext, in the query too, and answers carry it out. It lies in buffers that are wiped before they are used again.
package wire
