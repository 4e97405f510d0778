package program

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
)

// Swap makes an [Exec] write by compare-and-swap, so that the application's writes win. The writer is then started as
// PROGRAM swap, and receives lines of the form {"old":ROW,"new":ROW}. It acknowledges each with the id, a tab, and one
// of these:
//
//	written           the stored row was the old one, and the new one is durable
//	changed TAB ROW   the stored row is ROW, and nothing was written; without ROW, the row fails
//	deleted           the row no longer exists
//
// Any other text is the reason why the row fails. The argument, the input and the acknowledgement all differ from those
// of PROGRAM write, so that a program that does not compare cannot pass for one that does.
type Swap struct {
	// Method and Rules must be those of the run. They move a row again after another writer has changed it.
	Method migrate.Method
	Rules  migrate.Rules
}

// maxSwapAckBytes limits an acknowledgement, which can contain the longest valid row.
const maxSwapAckBytes = 2 << 20

// swap writes the moved rows. As in a table, a row that has changed is moved and written once more, and fails if it has
// changed again. A row that the writer of a crashed run has replaced meanwhile needs no second move, and is kept.
func (e *Exec) swap(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	current, indexes, err := e.swapOnce(rows, outcomes)
	if err != nil || len(current) == 0 {
		return err
	}
	for _, row := range current {
		e.Swap.Rules.Apply(row)
	}
	moved, err := migrate.MoveBatch(ctx, e.Swap.Method, current)
	if err != nil {
		return err
	}
	if _, _, err := e.swapOnce(current, moved); err != nil {
		return err
	}
	for i, index := range indexes {
		outcomes[index] = moved[i]
	}
	return nil
}

// swapOnce sends the moved rows to the writer, and fails those that do not hold their new blob afterwards. It returns
// the current values of the rows that have changed, with their indexes in rows.
func (e *Exec) swapOnce(
	rows []*rowfile.Row, outcomes []rowfile.Outcome,
) (current []*rowfile.Row, indexes []int, err error) {
	err = e.exchange(rows, outcomes, e.appendSwap, func(i int, response string, _ bool) error {
		o := &outcomes[i]
		result, stored, _ := strings.Cut(response, "\t")
		switch {
		case response == "":
			return fmt.Errorf(
				"%s acknowledged row %d with only its id, so it may not have compared the row; want a tab and "+
					"written, changed or deleted after the id", e.writer.name, rows[i].Number,
			)
		case response == "written":
		case response == "deleted":
			fail(o, rowfile.CodeChanged, "another writer deleted the row during the run")
		case response == "changed":
			fail(o, rowfile.CodeChanged, "another writer changed the row during the run; that writer's value is kept")
		case result == "changed":
			row, err := rowfile.NewJSONLines(strings.NewReader(stored), e.columns).Next()
			if err != nil || row.ID != rows[i].ID {
				fail(o, rowfile.CodeChanged, "the program reported a change, but printed no JSON row with the same id")
				return nil
			}
			if row.Err == nil && bytes.Equal(row.Blob, o.Blob) && row.Context.Equal(rows[i].TargetContext()) {
				return nil // the program has retried a write that had succeeded
			}
			fail(o, rowfile.CodeChanged, "another writer changed the row twice during the run; its value is kept")
			row.Number = rows[i].Number
			current = append(current, row)
			indexes = append(indexes, i)
		default:
			fail(o, CodeNotWritten, response)
		}
		return nil
	})
	return current, indexes, err
}

// appendSwap appends the line that asks the writer to replace a row. The old row is exactly as the program printed it.
func (e *Exec) appendSwap(dst []byte, row *rowfile.Row, o *rowfile.Outcome) []byte {
	moved := rowfile.TrimLineEnding(e.rows.AppendRow(nil, row, o))
	return fmt.Appendf(dst, `{"old":%s,"new":%s}`+"\n", row.Text(), moved)
}
