// Package batchrows streams rows of JSON Lines through the batch actions of a region. It implements --batch for
// `meridian encrypt`, `decrypt` and `reencrypt`.
//
// Encrypt, Decrypt and Reencrypt each return a Run, whose Stream method writes one output row for each input row, in
// order. Throttled rows are retried. A row that fails gets the field "batch_error" and does not stop the run.
//
// The caller parses the flags and opens the input and the output.
package batchrows
