package rowfile

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"meridian/crypto"
	"meridian/store/textfile"
)

// separators lists the candidate separators, most likely first. Spreadsheets use semicolons in locales with a decimal
// comma.
var separators = []byte{',', ';', tab, '|'}

// maxHeaderLines is the number of lines that are searched for the header, since people put titles above it.
const maxHeaderLines = 10

// findHeader finds the first line that names the ciphertext column, detects the separator if necessary, and moves the
// lines before it to c.above. If none of the first maxHeaderLines lines names the column, it consumes nothing.
func (c *CSV) findHeader() {
	at := 0     // start of the current line
	fields := 0 // the most fields that any separator finds in the first line
	separator := separators[0]
	for n := 1; n <= maxHeaderLines; n++ {
		text := c.input.peekLines(n)
		line, _, more := bytes.Cut(text[at:], []byte{c.input.lineEnd})
		for _, s := range separators {
			if c.separator != 0 && s != c.separator {
				continue
			}
			names := splitHeader(line, s)
			if c.columns.matchName(names, c.columns.Blob) >= 0 {
				c.separator = s
				c.above = bytes.Clone(text[:at])
				c.input.skip(at)
				return
			}
			if n == 1 && len(names) > fields {
				separator = s
				fields = len(names)
			}
		}
		if !more {
			break
		}
		at += len(line) + 1
	}
	if c.separator == 0 { // no header found; split the first line for the error message
		c.separator = separator
	}
}

// splitHeader splits a line into column names.
func splitHeader(line []byte, separator byte) (names []string) {
	r := record{text: bytes.TrimSuffix(line, []byte("\r"))}
	s := splitter{separator: separator}
	s.scan(r.text)
	for _, f := range s.fields {
		names = append(names, string(r.bytes(f)))
	}
	return names
}

// Results of matchName other than an index.
const (
	nameMissing = -1 - iota
	nameAmbiguous
)

// matchName returns the index of name in names, nameMissing, or nameAmbiguous if it matches twice. If there is no exact
// match, it accepts another spelling (see [textfile.FoldName]), unless that is the exact name of another column.
func (c *Columns) matchName(names []string, name string) int {
	exact := func(n string) bool { return n == name }
	alike := func(n string) bool {
		return textfile.FoldName(n) == textfile.FoldName(name) &&
			!slices.ContainsFunc(c.namedRoles(), func(other namedRole) bool { return other.name == n })
	}
	for _, same := range []func(string) bool{exact, alike} {
		if first := slices.IndexFunc(names, same); first >= 0 {
			if slices.ContainsFunc(names[first+1:], same) {
				return nameAmbiguous
			}
			return first
		}
	}
	return nameMissing
}

// assignRoles gives each column of the header its role, and decides which columns the output adds.
func (c *CSV) assignRoles() error {
	c.roles = make([]columnRole, len(c.header))
	for _, n := range c.columns.namedRoles() {
		switch at := c.columns.matchName(c.header, n.name); {
		case at >= 0 && c.roles[at] == roleNone:
			c.roles[at] = n.role
		case at == nameAmbiguous:
			return fmt.Errorf("%w: %q appears twice; rename the column that should not be used", ErrHeader, n.name)
		case at == nameMissing && (n.role == roleBlob || slices.Contains(c.columns.Required, n.name)):
			return fmt.Errorf("%w: %q is missing; found %s%s",
				ErrHeader, n.name, strings.Join(c.header, ", "), c.separatorHint())
		}
	}
	names := outcomeNames[0]
	if !c.canUseNames(names) {
		names = outcomeNames[1]
	}
	c.placeOutputColumns(names)
	return nil
}

// separatorHint returns advice if a file that is read as TSV has another separator in its header, and otherwise "".
func (c *CSV) separatorHint() string {
	if c.separator != tab || len(c.header) != 1 {
		return ""
	}
	if at := strings.IndexAny(c.header[0], string(separators)); at >= 0 {
		return fmt.Sprintf("; the header is separated by %q, not by tabs: pass --format csv", c.header[0][at])
	}
	return ""
}

// UseLegacyLayout interprets the header as the first release did: names must match exactly, and the columns from and
// status are replaced even if they are the application's. A run that the first release started is resumed this way.
func (c *CSV) UseLegacyLayout() {
	c.replace = nil
	c.added = nil
	c.guessed = false
	for i, name := range c.header {
		c.roles[i] = c.columns.role(name)
		if c.roles[i] > roleNumber {
			c.roles[i] = roleNone
		}
	}
	c.placeOutputColumns(outcomeNames[0])
}

// placeOutputColumns assigns the columns that a run writes to existing columns of the same name, or appends them. names
// are those of the from and status columns.
func (c *CSV) placeOutputColumns(names [2]string) {
	var always []namedRole
	getsContexts := c.columns.NewContexts || slices.Contains(c.roles, roleContextTo) ||
		slices.Contains(c.roles, roleAssociatedData)
	if getsContexts && !slices.Contains(c.roles, roleContext) {
		always = append(always, namedRole{c.columns.Context, roleContext})
	}
	always = append(always, namedRole{names[0], roleFrom}, namedRole{names[1], roleStatus})
	if c.columns.Numbered {
		always = append(always, namedRole{ColumnInputRow, roleNumber})
	}
	for _, n := range always {
		if at := slices.Index(c.header, n.name); at < 0 {
			c.added = append(c.added, n)
		} else if c.roles[at] == roleNone {
			c.roles[at] = n.role
		}
	}
	for i, role := range c.roles {
		switch role {
		case roleBlob, roleContext, roleFrom, roleStatus, roleNumber:
			c.replace = append(c.replace, i)
		}
	}
}

// outcomeNames holds the names of the columns for a row's source key and status. The second pair is used if the
// application has its own columns with the first names.
var outcomeNames = [][2]string{{ColumnFrom, ColumnStatus}, {fallbackFrom, fallbackStatus}}

// canUseNames reports whether the outcome columns may have the given names. They may if the header has neither name, if
// a flag has given one of them a role, or if the header has both and the first row is missing or looks like an earlier
// run's output. To find that out, it reads the first record into c.ahead and sets c.guessed.
func (c *CSV) canUseNames(names [2]string) bool {
	from := slices.Index(c.header, names[0])
	status := slices.Index(c.header, names[1])
	for _, at := range []int{from, status} {
		if at >= 0 && c.roles[at] != roleNone {
			return true
		}
	}
	if from < 0 || status < 0 {
		return from == status
	}
	c.ahead, c.aheadErr = c.readRecord(len(c.header))
	if c.aheadErr != nil {
		return true // no row has values that could be lost
	}
	fields := c.ahead.fields
	c.guessed = len(fields) == len(c.header) &&
		isOutcome(string(c.ahead.bytes(fields[from])), string(c.ahead.bytes(fields[status])))
	return c.guessed
}

// checkGuess returns an error if a row shows that the from and status columns are the application's after all, so that
// replacing them would lose data. An application may write "failed" too. The first row with a source key confirms the
// guess.
func (c *CSV) checkGuess(rec *record) error {
	value := func(name string) string { return string(rec.bytes(rec.fields[slices.Index(c.header, name)])) }
	from := value(ColumnFrom)
	status := value(ColumnStatus)
	if from+status != "" && !isOutcome(from, status) {
		return fmt.Errorf(
			"line %d: the columns %q and %q hold application data, but in the rows above they look like the output of "+
				"an earlier run and would be overwritten; rename one of them",
			rec.row.Line, ColumnFrom, ColumnStatus,
		)
	}
	c.guessed = from == ""
	return nil
}

// nextRecord returns the record that was read ahead, if any, or reads the next.
func (c *CSV) nextRecord() (*record, error) {
	if rec, err := c.ahead, c.aheadErr; rec != nil || err != nil {
		c.ahead = nil
		c.aheadErr = nil
		return rec, err
	}
	return c.readRecord(len(c.header))
}

// isOutcome reports whether two values look like the source key and status that a run writes. The source key may be
// empty.
func isOutcome(from, status string) bool {
	switch Status(status) {
	case Moved, Kept, Skipped, Failed:
	default:
		return false
	}
	parts := strings.Split(from, "/")
	isExternal := len(parts) > 1 && (strings.HasPrefix(from, VaultPrefix) || strings.HasPrefix(from, AWSPrefix))
	return from == "" || isExternal || len(parts) == 3 && isKeyID(parts[1])
}

func isKeyID(text string) bool {
	_, ok := crypto.ParseKeyID(text)
	return ok
}
