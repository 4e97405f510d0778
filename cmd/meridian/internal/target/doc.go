// Package target decides where and as whom a command calls.
//
// A [Resolver] turns [ClientFlags], variables and files into a [Target] for each region: the endpoints, the credentials
// and their sources. Those sources are a regions file or a dev instance's [ReadyFile], a login, a profile, a workload's
// token, this host's node, and the regions that it trusts. [Environ] goes the other way, from a region to variables.
//
// Package cli opens sessions for targets.
package target
