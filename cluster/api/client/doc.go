// Package client is the Go client for Meridian's API. It signs requests, sends them to the nodes of one region with
// failover, and decodes the responses. It relies only on the public API, so it also works with other services that
// implement Alibaba Cloud's KMS API.
//
// Create a [Client] with [New]. Common actions have typed methods, such as [Client.Encrypt], [Client.Decrypt],
// [Client.GenerateDataKey] and [Client.CreateKey]. [Client.Call] and [Client.CallVersion] call any action by name.
// docs/api.md lists the actions, and docs/guides/go.md shows how to import this package.
//
// [Client.Sign], [Client.Verify] and [Client.GetPublicKey] use asymmetric keys. [Client.NewSigner] turns such a key
// into a crypto.Signer, which signs certificates and TLS handshakes.
//
// [Client.BatchEncrypt], [Client.BatchDecrypt], [Client.BatchGenerateDataKey] and [Client.BatchReEncrypt] process many
// items in one request, and return a result or an error for each. Only Meridian has these actions.
//
// An error response is an [*Error]; compare its Code with constants such as [CodeRejectedDisabled]. If no response
// arrives, the error is a [*TransportError]. The client never repeats a write that may have been applied: see
// [ErrOutcomeUnknown].
//
// With [Config.Workload], a pod or a CI job needs no access key. The client exchanges the workload's token for sessions,
// and renews them. With [Config.Session], the caller supplies the session.
//
// With [Config.PartnerEndpoints], a paired region serves the cryptographic calls while the first is unreachable.
// [ConfigFromEnv] reads both regions from the variables that "meridian user create" prints. For single replicas,
// [Config.Failover] decrypts in a second region.
//
// The client wipes the copies of plaintexts that it makes. It cannot wipe the internal buffers of net/http, crypto/tls
// and encoding/json. The package must never import the server.
//
// # The first endpoint
//
// After a failover, calls stay with the endpoint that responded. The client checks its first endpoint in the
// background, and returns to it within 15 s after it serves again. [Client.Close] ends that check.
//
// # Silent nodes
//
// When a node is silent for 300 ms, the client also connects to the other nodes, but a request goes to one node at a
// time.
//
// After 1,400 ms, a cryptographic call turns to the partner, if only the partner accepts a connection. The call returns
// and waits for its own region if the partner lacks the key or cannot serve. In a batch, the items with unpaired keys
// fail instead.
//
// A read or a cryptographic call that was already sent moves to another node after the same time. But if the silent
// node accepts new connections, as when a NAT has dropped the old one, the call waits for [Config.Timeout]. The client
// then closes its idle connections, unless the node has responded to another call. A write that was sent always waits,
// and is not repeated.
//
// If no node serves a call, and only one or two endpoints of a region timed out while connecting, the cause may be a
// lost connection attempt. So the client connects again within its timeout: repeatedly for a cryptographic call, and
// once for any other.
package client
