// Package provider has the providers that encrypt a node key on disk: [Transit] for Vault and OpenBao, and [Command]
// for everything that has a command line. Package seal limits the time of each call, and checks its result.
package provider
