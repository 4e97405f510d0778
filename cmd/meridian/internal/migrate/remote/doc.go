// Package remote makes a migration's calls to the source and the destination region.
//
// A [Region] spreads calls over a region's nodes and retries them through outages and throttling. Three implementations
// of [migrate.Method] transfer data keys between two regions:
//
//   - [Native] works between two Meridian regions, in batches, and checks every new blob.
//   - [Standard] uses only the public KMS API and an RSA transport key, so either side may be another service.
//   - [Plaintext] decrypts in the source and encrypts in the destination.
//
// Each method picks a row's target key from the row itself or from a [Mapping], and can predict a run as a [Plan].
// Native and Standard also implement [Verifier]. A data key is in this process's memory only with Plaintext and during
// [Standard.Verify].
//
// [Region.CheckKeys] tells a rollback whether the old blobs would still open.
//
// Errors are of two kinds throughout. A [*rowfile.RowError] fails one row and the run continues. Any other error stops
// the run.
package remote
