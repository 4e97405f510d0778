package table

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// keepAutomatic prepares the assignments that keep the values of columns with ON UPDATE CURRENT_TIMESTAMP. The server
// overwrites such a column unless the statement assigns it, which needs a privilege. If the user lacks one,
// keepAutomatic records the remedy in the layout.
func (m *mySQL) keepAutomatic(ctx context.Context, columns map[string]column) error {
	m.keep = ""
	m.overwrites = nil
	var denied []string
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		c := columns[name]
		if !c.automatic {
			continue
		}
		assignment := c.sql + " = " + c.sql
		allowed, err := m.isAllowed(ctx, "UPDATE "+m.from+" SET "+assignment+" WHERE FALSE")
		switch {
		case err != nil:
			return err
		case allowed:
			m.keep += ", " + assignment
		default:
			denied = append(denied, quoteName(name, mySQLQuote))
		}
	}
	seesAll, err := m.isAllowed(ctx, "SELECT * FROM "+m.from+" WHERE FALSE")
	if err != nil || seesAll && len(denied) == 0 {
		return err
	}
	account, err := m.account(ctx)
	if err != nil {
		return err
	}
	if !seesAll { // the catalog hides the columns that the user may not read
		m.overwrites = fmt.Errorf(
			"this user cannot see all columns, so a write may overwrite one that has ON UPDATE CURRENT_TIMESTAMP. "+
				"To keep such values: GRANT SELECT ON %s TO %s", m.name, account,
		)
		return nil
	}
	m.overwrites = fmt.Errorf(
		"a write overwrites %[1]s, because of ON UPDATE CURRENT_TIMESTAMP. "+
			"To keep the values: GRANT UPDATE (%[1]s) ON %s TO %s", strings.Join(denied, ", "), m.name, account,
	)
	return nil
}

func (m *mySQL) account(ctx context.Context) (string, error) {
	var user string
	if err := m.pool.QueryRowContext(ctx, "SELECT CURRENT_USER()").Scan(&user); err != nil {
		return "", err
	}
	name, host, _ := strings.CutLast(user, "@")
	return quoteName(name, mySQLQuote) + "@" + quoteName(host, mySQLQuote), nil
}

// isAllowed reports whether the user has the privileges for a statement. A read-only server does not tell, and counts
// as allowing it: the write itself is checked again.
func (m *mySQL) isAllowed(ctx context.Context, statement string) (bool, error) {
	err := explain(ctx, m.pool, statement)
	switch {
	case err == nil, m.classify(err) == classReadOnly:
		return true, nil
	case m.classify(err) == classDenied:
		return false, nil
	}
	return false, err
}
