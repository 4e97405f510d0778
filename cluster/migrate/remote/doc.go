// Package remote makes a migration's calls to the source and the destination region.
//
// A [Service] spreads calls over the nodes of one side and retries them through outages and throttling. A [Region] is a
// Service with Meridian's API. Five implementations of [migrate.Method] transfer data keys:
//
//   - [Native] works between two Meridian regions, in batches, and checks every new blob.
//   - [ReEncrypt] works within one Meridian region, in batches.
//   - [Standard] uses only the public KMS API and an RSA transport key, so either side may be another service.
//   - [Plaintext] decrypts in the source and encrypts in the destination.
//   - [MoveIn] does so in batches for a [Source] with another API, and checks every new blob.
//
// Each method picks a row's target key from the row itself or from a [Mapping], and can predict a run as a [Plan].
// All but Plaintext also implement [Verifier]. A data key is in this process's memory only with Plaintext and MoveIn,
// and during [Standard.Verify] and [ReEncrypt.Verify].
//
// To find a missing context, a plan decrypts the first rows of each key and each set of context names, until one opens
// or 20 fail. For Vault, it decrypts the first rows of each key, and for AWS KMS the first 200 rows and then one in
// 500.
//
// [Region.CheckKeys] tells a rollback whether the old blobs would still open.
//
// Errors are of two kinds throughout. A [*rowfile.RowError] fails one row and the run continues. Any other error stops
// the run.
package remote
