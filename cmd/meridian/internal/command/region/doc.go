// Package region has the verbs for a region as a whole: `meridian status`, `meridian region`
// and `meridian cluster`.
//
// What is known of a region comes from its nodes' health listeners, which tell of each
// other, or else from its API, which tells less. It is judged by what callers get: who
// answers reads and cryptography, who takes writes, and how many more nodes may fail.
//
// It asks as any client does; of cluster and its API it knows types alone. Only main imports this package.
package region
