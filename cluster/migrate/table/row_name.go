package table

// RowName names a row that a [Search] has read. A primary key can be a secret, such as a session token, so text output
// shows only Short.
type RowName struct {
	Whole string
	Short string // with only the first eight characters of each part of the key that is not a number
}
