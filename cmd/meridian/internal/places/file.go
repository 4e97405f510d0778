package places

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// File describes the columns of a database that hold ciphertexts.
type File struct {
	Exclude []string `yaml:"exclude,omitempty"` // the patterns of the census's --exclude
	Places  []Entry  `yaml:"places"`
}

// Entry describes one run over a table. Its fields are the flags of that run.
type Entry struct {
	Table         string   `yaml:"table"`
	Key           string   `yaml:"key,omitempty"`
	Column        string   `yaml:"column"`
	Extract       string   `yaml:"extract,omitempty"`
	Where         string   `yaml:"where,omitempty"`
	Context       []string `yaml:"context,omitempty"`
	ContextFrom   []string `yaml:"context-from,omitempty"`
	ContextColumn string   `yaml:"context-column,omitempty"`
	LeaveBecause  string   `yaml:"leave-because,omitempty"` // no run moves the column
	Todo          string   `yaml:"todo,omitempty"`          // no run starts

	number   int    // in the file, from 1
	column   string // SCHEMA.TABLE.COLUMN, as a census names it; set by Resolve
	position string // such as [0]; set by At
}

// positionMark stands for each position of a JSON array.
const positionMark = "{i}"

// Read reads and parses a file of places.
func Read(path string) (*File, error) {
	text, err := textfile.ReadFileIndented(path, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	f, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// parse rejects unknown fields, because a misspelled one would change which rows move.
func parse(text []byte) (*File, error) {
	var f File
	var unknown []error
	err := config.ParseYAMLFields(text, &f, func(err error) {
		unknown = append(unknown, errors.New(strings.Replace(err.Error(), "ignoring", "correct", 1)))
	})
	if err := errors.Join(append(unknown, err)...); err != nil {
		return nil, err
	}
	if len(f.Places) == 0 {
		return nil, errors.New("the file lists no places; to draft one, run meridian key census --db URL --out FILE")
	}
	for i := range f.Places {
		f.Places[i].number = i + 1
	}
	return &f, f.Each(func(e *Entry) error {
		switch {
		case e.Table == "" || e.Column == "":
			return errors.New("table and column are required")
		case e.IsLeft() && e.Where != "":
			return errors.New("leave-because leaves the whole column, so it cannot have a where; to leave the rows of a " +
				"key, pass --skip-key")
		case strings.EqualFold(e.LeaveBecause, "false"), strings.EqualFold(e.LeaveBecause, "no"):
			return errors.New("leave-because takes a reason; to move the column, delete that field")
		case textfile.FoldName(strings.Trim(e.Extract, "\"`")) == textfile.FoldName(e.Column):
			return errors.New(`extract is only the column's name; quote an expression with " #", ` +
				"at which YAML starts a comment")
		}
		return nil
	})
}

// Each calls do for every entry, and returns all errors, each with the name of its entry.
func (f *File) Each(do func(*Entry) error) error {
	var problems []error
	for i := range f.Places {
		e := &f.Places[i]
		if err := do(e); err != nil {
			problems = append(problems, fmt.Errorf("place %d (%s.%s): %w", e.number, e.Table, e.Column, err))
		}
	}
	return errors.Join(problems...)
}

// CheckComplete fails if an entry is not ready for a run. A plan accepts such entries, because it helps to complete them.
func (f *File) CheckComplete() error {
	return f.Each(func(e *Entry) error {
		switch {
		case e.IsLeft():
		case e.Todo != "":
			return fmt.Errorf("do this, and then delete the todo: %s", e.Todo)
		case e.Key == "":
			return errors.New("key is required: it names the columns that identify a row")
		}
		return nil
	})
}

// Resolve finds each entry's column among those that a census reads, so that none escapes the verdict.
func (f *File) Resolve(tables []*table.SearchedTable) error {
	return f.Each(func(e *Entry) error {
		if err := e.resolve(tables); err != nil {
			return err
		}
		if i := slices.IndexFunc(f.Places[:e.number-1], e.overlaps); i >= 0 {
			return fmt.Errorf("place %d lists it too", i+1)
		}
		return nil
	})
}

func (e *Entry) resolve(tables []*table.SearchedTable) error {
	var found *table.SearchedTable
	for _, t := range tables {
		isNamed := t.Spec.Table == e.Table || strings.HasSuffix(t.Spec.Table, "."+e.Table)
		if !isNamed || !slices.Contains(t.Columns, e.Column) {
			continue
		}
		if found != nil {
			return errors.New("several schemas have this table; name one")
		}
		found = t
	}
	if found == nil {
		return errors.New("the census does not read this column; check its spelling and case, exclude, and the user's grants")
	}
	e.Table = found.Spec.Table
	e.column = found.Name + "." + e.Column
	return nil
}

func (e *Entry) overlaps(other Entry) bool {
	isSame := e.Extract == other.Extract && e.Where == other.Where
	return e.column == other.column && (isSame || e.IsLeft() || other.IsLeft())
}

// IsLeft reports whether the column stays as it is.
func (e Entry) IsLeft() bool { return e.LeaveBecause != "" }

func (e Entry) isArray() bool { return strings.Contains(e.Extract, positionMark) }

// Name returns the column of a resolved entry, with its position in an array.
func (e Entry) Name() string { return e.column + e.position }

// At returns the entry for one position of an array. An entry without an array is its own only position.
func (e Entry) At(position int) Entry {
	if !e.isArray() {
		return e
	}
	fill := strings.NewReplacer(positionMark, strconv.Itoa(position)).Replace
	e.Extract = fill(e.Extract)
	e.Where = fill(e.Where)
	e.ContextColumn = fill(e.ContextColumn)
	e.ContextFrom = slices.Clone(e.ContextFrom)
	for i, text := range e.ContextFrom {
		e.ContextFrom[i] = fill(text)
	}
	e.position = fmt.Sprintf("[%d]", position)
	return e
}
