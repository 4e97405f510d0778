package usage

import "context"

// verify reads every row of the file, so that damage is also found where no save or query looks. Those can run between
// its steps. Like any read, it deletes a damaged file.
func (c *Counter) verify(ctx context.Context) error {
	var days []uint32
	err := c.runSteps(ctx, false, func(tx *fileTx) (bool, error) {
		if err := tx.days.pages.CheckBranches(); err != nil {
			return false, err
		}
		return false, tx.forEachDay(0, func(day uint32, _ table) error {
			days = append(days, day)
			return nil
		})
	})
	if err != nil {
		return err
	}
	for _, day := range days {
		if err := c.verifyTable(ctx, func(tx *fileTx) table { return tx.day(dayBucketName(day)) }); err != nil {
			return err
		}
	}
	return c.verifyTable(ctx, func(tx *fileTx) table { return tx.versions })
}

func (c *Counter) verifyTable(ctx context.Context, find func(*fileTx) table) error {
	var next []byte
	return c.runSteps(ctx, false, func(tx *fileTx) (more bool, err error) {
		t := find(tx)
		if t.bucket == nil { // the day has expired
			return false, nil
		}
		_, next, err = t.keys(next, rowsPerStep)
		return next != nil, err
	})
}
