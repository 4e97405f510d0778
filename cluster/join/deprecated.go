package join

// Answer is the former name of [Response].
//
// Deprecated: Use [Response].
type Answer = Response
