package rowfile

import (
	"slices"
)

// Columns names the CSV columns or JSON fields that a migration interprets. All others are copied to the output
// unchanged.
type Columns struct {
	ID, Blob, Context, To string
	ContextTo             string // the encryption context for the new blob
	SourceKey             string // optional: the key of a ciphertext of Vault or AWS
	// AssociatedData is set only for rows from Vault. Context can then hold Vault's context, too. See [VaultContext].
	AssociatedData string
	// NewContexts adds a context column to the output if the input has none, because rules may give rows a context.
	NewContexts bool
	// Numbered adds an input_row column with each row's number in the input, for an output in a different order.
	Numbered bool
	// Required lists the names that must be present in the input, because the user has specified them.
	Required []string
}

// namedRole is a column name with its role.
type namedRole struct {
	name string
	role columnRole
}

// namedRoles returns the configured column names that are not empty, with their roles.
func (c *Columns) namedRoles() []namedRole {
	all := []namedRole{
		{c.Blob, roleBlob}, {c.ID, roleID}, {c.Context, roleContext}, {c.ContextTo, roleContextTo}, {c.To, roleTo},
		{c.SourceKey, roleSourceKey}, {c.AssociatedData, roleAssociatedData},
	}
	return slices.DeleteFunc(all, func(n namedRole) bool { return n.name == "" })
}

// DefaultColumns holds the default column names.
var DefaultColumns = Columns{ID: "id", Blob: "ciphertext", Context: "context", To: "to", ContextTo: "context_to"}

// Columns that the output has in addition to those of the input. If an earlier run has added them, their values are
// replaced.
const (
	ColumnFrom     = "from"
	ColumnStatus   = "status"
	ColumnInputRow = "input_row" // only with Columns.Numbered

	// The fallback names are used if the application has its own columns named from or status.
	fallbackFrom   = "migrate_from"
	fallbackStatus = "migrate_status"
)

// columnRole is the meaning of a column's values.
type columnRole int

const (
	roleNone columnRole = iota
	roleBlob
	roleID
	roleContext
	roleContextTo
	roleTo
	roleFrom
	roleStatus
	roleNumber
	roleFallbackFrom // columns with the fallback names
	roleFallbackStatus
	roleSourceKey
	roleAssociatedData
	numRoles = iota // the number of roles
)

// role returns the role of the column with exactly this name. A configured name takes precedence over the fixed names.
func (c *Columns) role(name string) columnRole {
	switch name {
	case "": // a role with an empty name has no column
	case c.Blob:
		return roleBlob
	case c.ID:
		return roleID
	case c.Context:
		return roleContext
	case c.ContextTo:
		return roleContextTo
	case c.To:
		return roleTo
	case ColumnFrom:
		return roleFrom
	case ColumnStatus:
		return roleStatus
	case ColumnInputRow:
		if c.Numbered {
			return roleNumber
		}
	case fallbackFrom:
		return roleFallbackFrom
	case fallbackStatus:
		return roleFallbackStatus
	case c.SourceKey:
		return roleSourceKey
	case c.AssociatedData:
		return roleAssociatedData
	}
	return roleNone
}
