package rowfile

// Status is the result of migrating a row.
type Status string

const (
	// Moved means that the row has a new blob.
	Moved Status = "moved"
	// Kept means that the blob's header already names the target key. The row was not decrypted and is unchanged.
	Kept Status = "kept"
	// Skipped means that the row is blank, that its key is excluded, or that a table row no longer meets the condition.
	// The row is unchanged.
	Skipped Status = "skipped"
	// Failed means that the row could not be moved and is unchanged.
	Failed Status = "failed"
	// Locked means that a row has a new blob, but that another transaction kept the store from writing it. It is never
	// final: the run passes the outcome to the store again later.
	Locked Status = "locked"
)

// These prefixes start the name of a source that is not a region, on the command line and in [Outcome.From].
const (
	VaultPrefix = "vault:"
	AWSPrefix   = "aws:"
)

// Outcome is the status of a row with its details.
type Outcome struct {
	Status Status
	Blob   []byte    // the new blob, if Moved or Locked
	From   string    // REGION/KEYID/VERSION of the old blob; empty if it was not a blob
	To     string    // likewise for a new foreign blob; empty if the blob's header says it
	Err    *RowError // set if Failed
	Logged []byte    // the new value as a table has written it to its undo log
}
