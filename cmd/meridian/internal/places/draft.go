package places

import (
	"errors"
	"maps"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/crypto"
)

const draftHeading = `# The columns with ciphertexts. The fields are the flags of "meridian migrate run". Add each encryption context:
#     context: [app=shop]
#     context-from:
#       - order=id
# Check the file with "meridian migrate plan --places", and delete each todo. {i} is each position of an array.
# To keep a column as it is, add "leave-because: REASON". This file holds SQL, so treat it as code.
`

const (
	todoContext = "add the encryption context, if there is one"
	todoExtract = todoContext + "; then move one row as the plan says, and read it in the application"
	todoKey     = "there is no primary key, so add key, extract if needed, and the encryption context"
	todoHidden  = "no run can move some of these ciphertexts; re-encrypt them in the application, or add leave-because"
	todoMore    = "; this column has more expressions than a draft lists, so add an entry for each of the others"
)

// maxDraftExtracts limits the entries for a column whose JSON members have names such as user ids.
const maxDraftExtracts = 20

// arrayIndex matches the first position in an expression of PostgreSQL or MySQL, such as doc->'keys'->0 or $.keys[0].
var arrayIndex = regexp.MustCompile(`^(.*?(?:->>?|\[))\d+`)

// Draft collects the entries of a file from the values of a census. A ciphertext does not reveal its encryption context,
// so each entry gets a todo.
type Draft struct {
	// NewSuggester inspects a column. It returns table.ErrUnsupported if no run could move the column.
	NewSuggester func(table.Spec) (*table.Suggester, error)

	columns map[string]*draftColumn
}

type draftColumn struct {
	entry     Entry
	suggester *table.Suggester  // nil if no run can open the table
	todos     map[string]string // by extract
	hasMore   bool              // some expressions are beyond maxDraftExtracts
}

// Add notes a value that has ciphertexts.
func (d *Draft) Add(t *table.SearchedTable, column string, value []byte) error {
	name := t.Name + "." + column
	if d.columns[name] == nil {
		c, err := d.newColumn(t, column)
		if err != nil {
			return err
		}
		if d.columns == nil {
			d.columns = map[string]*draftColumn{}
		}
		d.columns[name] = c
	}
	d.columns[name].add(value)
	return nil
}

func (d *Draft) newColumn(t *table.SearchedTable, column string) (_ *draftColumn, err error) {
	c := &draftColumn{entry: Entry{Table: t.Spec.Table, Key: t.Spec.Key, Column: column}, todos: map[string]string{}}
	switch {
	case t.IsView:
		c.entry.LeaveBecause = "a materialized view; refresh it after its tables have moved"
	case t.IsLargeObjects:
		c.entry.Key = ""
		c.entry.Todo = todoHidden
	case t.Spec.Key == "":
		c.entry.Todo = todoKey
	default:
		c.suggester, err = d.NewSuggester(table.Spec{Table: t.Spec.Table, Key: t.Spec.Key, Blob: column, ForPlan: true})
	}
	if errors.Is(err, table.ErrUnsupported) {
		c.entry.Key = ""
		c.entry.Todo = err.Error()
		return c, nil
	}
	return c, err
}

// add notes the expressions that select the ciphertexts of a value.
func (c *draftColumn) add(value []byte) {
	if c.suggester == nil {
		return
	}
	blob, _, errDecode := rowfile.ParseFile(value)
	_, errParse := crypto.ParseBlob(blob)
	isWhole := errDecode == nil && errParse == nil
	if isWhole && c.todos[""] != "" {
		return
	}
	found := c.suggester.Expressions(value)
	for _, sql := range found {
		extract := arrayIndex.ReplaceAllString(sql, "${1}"+positionMark)
		if len(c.todos) < maxDraftExtracts {
			c.todos[extract] = todoExtract
		} else if c.todos[extract] == "" {
			c.hasMore = true
		}
	}
	switch {
	case len(found) > 0:
	case isWhole:
		c.todos[""] = todoContext
	default:
		c.todos[""] = todoHidden
	}
}

// Text returns the file.
func (d *Draft) Text(exclude []string) ([]byte, error) {
	file := File{Exclude: exclude}
	for _, name := range slices.Sorted(maps.Keys(d.columns)) {
		c := d.columns[name]
		if c.suggester == nil {
			file.Places = append(file.Places, c.entry)
		}
		for _, sql := range slices.Sorted(maps.Keys(c.todos)) {
			entry := c.entry
			entry.Extract = sql
			entry.Todo = c.todos[sql]
			if c.hasMore {
				entry.Todo += todoMore
			}
			file.Places = append(file.Places, entry)
		}
	}
	text, err := yaml.Dump(file, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	return append([]byte(draftHeading), text...), err
}
