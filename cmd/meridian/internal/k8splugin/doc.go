// Package k8splugin is a KMS v2 plugin, through which a Kubernetes API server encrypts Secrets under a Meridian key.
//
// The API server derives its data keys from a seed, and calls the plugin only to encrypt or decrypt that seed and to
// poll the status. [Start] opens the Unix socket, and [Plugin.Serve] turns each call into an Encrypt or Decrypt action.
//
// The package uses the gRPC definitions of k8s.io/kms, but not that module's server, which opens the socket itself and
// can neither restrict nor replace it.
package k8splugin
