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
)

// Outcome is the status of a row with its details.
type Outcome struct {
	Status Status
	Blob   []byte    // the new blob, if Moved
	From   string    // REGION/KEYID/VERSION of the old blob; empty if it was not a blob
	To     string    // likewise for a new foreign blob; empty if the blob's header says it
	Err    *RowError // set if Failed
}
