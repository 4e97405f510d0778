package rowfile

// Format decodes the rows of a file and encodes them again with their outcomes.
type Format interface {
	// Next returns the next row, or io.EOF after the last. An invalid row is returned with its Err set, not as an
	// error.
	Next() (*Row, error)
	// Offset returns the number of input bytes consumed by the rows that Next has returned.
	Offset() int64
	// AppendRow appends the row as it is after the migration to dst. The row must come from this format's Next and must
	// not be detached.
	AppendRow(dst []byte, row *Row, o *Outcome) []byte
}

// HeaderFormat is implemented by a Format whose files start with a header.
type HeaderFormat interface {
	// Header returns the bytes that precede the first row of the output.
	Header() []byte
	// UseLegacyLayout makes the format write the header and rows as the first release did.
	UseLegacyLayout()
}
