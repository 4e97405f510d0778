package rowfile

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"meridian/crypto"
)

// separators stand between values, the likeliest first. Spreadsheets write semicolons where a comma is in their numbers.
var separators = []byte{',', ';', tab, '|'}

// headerLines is how far down a header is looked for: people write titles above it.
const headerLines = 10

// findHeader finds out what separates the values, unless that is known, and passes over what stands above the header.
func (c *CSV) findHeader() {
	at := 0
	fields := 0 // where the line begins that is looked at; of the first one
	separator := separators[0]
	for n := 1; n <= headerLines; n++ {
		text := c.input.peekLines(n)
		line, _, more := bytes.Cut(text[at:], []byte("\n"))
		for _, s := range separators {
			if c.separator != 0 && s != c.separator {
				continue
			}
			names := namesIn(line, s)
			if matchName(names, c.columns.Blob) >= 0 {
				c.separator = s
				c.above = bytes.Clone(text[:at])
				c.input.pass(at)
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
	if c.separator == 0 { // there is no header: the error names the columns of the first line
		c.separator = separator
	}
}

// namesIn takes a line apart as a header.
func namesIn(line []byte, separator byte) (names []string) {
	r := record{text: bytes.TrimSuffix(line, []byte("\r"))}
	s := splitter{separator: separator}
	s.scan(r.text)
	for _, f := range s.fields {
		names = append(names, string(r.bytes(f)))
	}
	return names
}

// Places of a name that is not among others.
const (
	nowhere = -1 - iota
	severalTimes
)

// matchName is the place of a name, or of the only one that is like it but for letter case and blanks around it.
func matchName(names []string, name string) int {
	exact := func(n string) bool { return n == name }
	alike := func(n string) bool { return strings.EqualFold(strings.TrimSpace(n), name) }
	for _, same := range []func(string) bool{exact, alike} {
		if first := slices.IndexFunc(names, same); first >= 0 {
			if slices.ContainsFunc(names[first+1:], same) {
				return severalTimes
			}
			return first
		}
	}
	return nowhere
}

// understand says what the columns of the header are.
func (c *CSV) understand() error {
	c.roles = make([]columnRole, len(c.header))
	for _, n := range c.columns.named() {
		switch at := matchName(c.header, n.name); {
		case at >= 0 && c.roles[at] == roleNone:
			c.roles[at] = n.role
		case at == severalTimes:
			return fmt.Errorf("%w: %q is there twice; rename the one that is not meant", ErrHeader, n.name)
		case at == nowhere && (n.role == roleBlob || slices.Contains(c.columns.Said, n.name)):
			return fmt.Errorf("%w: there is no %q; there are %s", ErrHeader, n.name, strings.Join(c.header, ", "))
		}
	}
	own := ownNames[0]
	if !c.areOurs(own) {
		own = ownNames[1]
	}
	c.addOwn(own)
	return nil
}

// Older understands the header as the first release did, which replaced the columns from and status whosever they were, and knew
// names by their exact spelling. A run that it has begun goes on like that.
func (c *CSV) Older() {
	c.replace = nil
	c.added = nil
	c.guessed = false
	for i, name := range c.header {
		c.roles[i] = c.columns.role(name)
		if c.roles[i] > roleNumber {
			c.roles[i] = roleNone
		}
	}
	c.addOwn(ownNames[0])
}

// addOwn gives the columns that say what became of a row their places: where they are, else behind the others.
func (c *CSV) addOwn(own [2]string) {
	var always []namedRole
	if !slices.Contains(c.roles, roleContext) && (c.columns.NewContexts || slices.Contains(c.roles, roleContextTo)) {
		always = append(always, namedRole{c.columns.Context, roleContext})
	}
	always = append(always, namedRole{own[0], roleFrom}, namedRole{own[1], roleStatus})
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

// ownNames are the names of the columns that say from which key a row came and what became of it. The second two are for files
// whose columns of the first names are the application's.
var ownNames = [][2]string{{ColumnFrom, ColumnStatus}, {secondFrom, secondStatus}}

// areOurs says that the columns of the outcome may have these names: nobody has them, a flag has given them a meaning, or an
// earlier run has written them, as the first row tells.
func (c *CSV) areOurs(own [2]string) bool {
	from := slices.Index(c.header, own[0])
	status := slices.Index(c.header, own[1])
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
		return true // there is no row that could lose something
	}
	fields := c.ahead.fields
	c.guessed = len(fields) == len(c.header) && isOutcome(string(c.ahead.bytes(fields[from])), string(c.ahead.bytes(fields[status])))
	return c.guessed
}

// checkGuess refuses a row whose values would be lost because the rows before it looked like ours: an application may write
// "failed" too. The first source key settles it.
func (c *CSV) checkGuess(rec *record) error {
	value := func(name string) string { return string(rec.bytes(rec.fields[slices.Index(c.header, name)])) }
	from := value(ColumnFrom)
	status := value(ColumnStatus)
	if from+status != "" && !isOutcome(from, status) {
		return fmt.Errorf("line %d: the columns %q and %q are the application's, but above they look like those of an earlier run and would be replaced; rename one of them",
			rec.row.Line, ColumnFrom, ColumnStatus)
	}
	c.guessed = from == ""
	return nil
}

// nextRecord is the next record, which may have been read to understand the header.
func (c *CSV) nextRecord() (*record, error) {
	if rec, err := c.ahead, c.aheadErr; rec != nil || err != nil {
		c.ahead = nil
		c.aheadErr = nil
		return rec, err
	}
	return c.readRecord(len(c.header))
}

// isOutcome says that two values are what a run writes: a source, and what became of the row.
func isOutcome(from, status string) bool {
	switch Status(status) {
	case Moved, Kept, Skipped, Failed:
	default:
		return false
	}
	parts := strings.Split(from, "/")
	return from == "" || len(parts) == 3 && isKeyID(parts[1])
}

func isKeyID(text string) bool {
	_, ok := crypto.ParseKeyID(text)
	return ok
}
