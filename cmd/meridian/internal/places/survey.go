package places

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"

	"meridian/cluster/migrate/embedded"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto"
)

// maxPasses limits how often a column is moved because the application has saved old ciphertexts again.
const maxPasses = 3

// Column is a column in which a census has found ciphertexts.
type Column struct {
	Name         string `json:"column"`
	Blobs        int64  `json:"blobs"`
	NeedSource   int64  `json:"need_source"` // the ciphertexts that the rules of the run would move
	IsListed     bool   `json:"listed"`
	LeaveBecause string `json:"leave_because,omitempty"`

	hasArray  bool
	positions int // the length of its longest array, up to the last ciphertext
	isPlanned bool
	planned   int64 // the ciphertexts that a plan has selected
}

// Survey is one census of a database, with the rules of a run applied to it.
type Survey struct {
	Columns []*Column // those with ciphertexts, in the order of Count
	// Unread says which parts of the database the census could not read. It is nil if there are none.
	Unread error

	file   *File
	byName map[string]*Column
}

// NewSurvey starts a survey for a resolved file.
func NewSurvey(f *File) *Survey {
	s := &Survey{file: f, byName: map[string]*Column{}}
	for _, e := range f.Places {
		c := s.column(e.column)
		c.IsListed = true
		c.LeaveBecause = e.LeaveBecause
		c.hasArray = c.hasArray || e.isArray()
	}
	return s
}

func (s *Survey) column(name string) *Column {
	if s.byName[name] == nil {
		s.byName[name] = &Column{Name: name}
	}
	return s.byName[name]
}

// Count adds ciphertexts of a column.
func (s *Survey) Count(column string, blobs int64, needsSource bool) {
	c := s.column(column)
	if c.Blobs == 0 {
		s.Columns = append(s.Columns, c)
	}
	c.Blobs += blobs
	if needsSource {
		c.NeedSource += blobs
	}
}

// Measure notes the last position at which an array of a JSON value has a ciphertext. To run until a position is empty
// would miss the ciphertexts behind a hole.
func (s *Survey) Measure(column string, value []byte) {
	c := s.column(column)
	if !c.hasArray {
		return
	}
	d := jsontext.NewDecoder(bytes.NewBuffer(value), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		token, err := d.ReadToken()
		if err != nil { // the end of the value, or text that is not JSON
			return
		}
		position := 0
		for depth := 1; token.Kind() == '"' && depth <= d.StackDepth(); depth++ {
			if kind, length := d.StackIndex(depth); kind == '[' {
				position = max(position, int(length))
			}
		}
		if position > c.positions && len(token.String()) >= embedded.MinHeaderBytes {
			embedded.NewScanner(func(crypto.Header) { c.positions = position }).ScanValue([]byte(token.String()))
		}
	}
}

// Pending returns the runs for the columns that need the source, in the order of the file.
func (s *Survey) Pending() (runs []Entry) {
	for _, e := range s.file.Places {
		c := s.column(e.column)
		if c.NeedSource == 0 || e.IsLeft() {
			continue
		}
		runs = append(runs, e.At(0))
		for i := 1; e.isArray() && i < c.positions; i++ {
			runs = append(runs, e.At(i))
		}
	}
	return runs
}

// ToMove returns the number of ciphertexts that the pending runs are to move.
func (s *Survey) ToMove() (blobs int64) {
	for _, c := range s.Columns {
		if c.IsListed && c.LeaveBecause == "" {
			blobs += c.NeedSource
		}
	}
	return blobs
}

// Plan notes that a run of an entry would move some ciphertexts, which then do not count against the verdict.
func (s *Survey) Plan(e Entry, blobs int64) {
	c := s.column(e.column)
	c.isPlanned = true
	c.planned += blobs
}

// Recount takes another census if the plans have covered only a part of a column, and keeps each column's lower count.
// The application may have replaced or deleted the other ciphertexts before a plan read their rows.
func (s *Survey) Recount(census func() (*Survey, error)) error {
	if !slices.ContainsFunc(s.Columns, func(c *Column) bool { return c.isPlanned && c.planned < c.NeedSource }) {
		return nil
	}
	later, err := census()
	if err != nil || later.Unread != nil { // a column that was not read would count as empty
		return err
	}
	for _, c := range s.Columns {
		c.NeedSource = min(c.NeedSource, later.column(c.Name).NeedSource)
	}
	return nil
}

// Verdict fails unless the census has read everything, and only the columns that the file leaves need the source.
func (s *Survey) Verdict() error {
	problems := []error{s.Unread}
	for _, c := range s.Columns {
		rest := c.NeedSource - c.planned
		if rest <= 0 || c.LeaveBecause != "" {
			continue
		}
		count := cliout.FormatCount(uint64(rest), "ciphertext", "ciphertexts")
		if c.IsListed {
			problems = append(problems, fmt.Errorf("%s is left with %s to move; check its failed rows, its extract and "+
				"its where, and whether the application saves old values; --skip-key leaves a key's rows", c.Name, count))
		} else {
			problems = append(problems, fmt.Errorf("the file lacks %s, which has %s to move; add that column, with "+
				"leave-because if it must stay", c.Name, count))
		}
	}
	return errors.Join(problems...)
}

// Outcome is what the loop needs to know of a run.
type Outcome struct {
	Moved     int64
	HasFailed bool // some rows, or the run itself
}

// Steps are the steps of [Move].
type Steps interface {
	// Survey takes a new census.
	Survey() (*Survey, error)
	// Run moves the rows of an entry, which is the nth of total in its pass. An error ends the loop.
	Run(e Entry, n, total int) (Outcome, error)
}

// Move runs the pending entries until a census finds nothing that another pass could move, and returns that census. An
// entry that has only failed is not repeated.
func Move(steps Steps) (*Survey, error) {
	type run struct {
		entry    int
		position string
	}
	isStuck := map[run]bool{}
	for pass := 1; ; pass++ {
		s, err := steps.Survey()
		if err != nil {
			return nil, err
		}
		pending := slices.DeleteFunc(s.Pending(), func(e Entry) bool { return isStuck[run{e.number, e.position}] })
		if len(pending) == 0 || pass > maxPasses {
			return s, nil
		}
		for i, e := range pending {
			outcome, err := steps.Run(e, i+1, len(pending))
			if err != nil {
				return nil, err
			}
			isStuck[run{e.number, e.position}] = outcome.Moved == 0 && outcome.HasFailed
		}
	}
}
