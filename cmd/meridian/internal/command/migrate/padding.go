package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// Base64 of a multiple of three bytes needs no padding, so a whole column may not show whether its application pads.
// That matters if the new blobs have another length, as in a region whose id is longer.
var errPadding = errors.New(
	"the rows that were read do not show whether their URL-safe Base64 is padded with \"=\", and the new ciphertexts " +
		"would differ; check which form the application decodes, and pass --base64-padding yes or --base64-padding no",
)

// rowOpener opens rows for reading only. The caller must call end after reading them.
type rowOpener func() (rows rowfile.Format, end func() error, err error)

// rereader returns a function that opens the run's rows once more, or nil if they come from a stream.
func (f *runFlags) rereader(ctx context.Context, c *cobra.Command, input *rowInput) rowOpener {
	if input.stop != nil {
		return nil
	}
	return func() (rowfile.Format, func() error, error) {
		return f.source.read(ctx, f.output.Printer(c), &f.method.regions)
	}
}

// paddingGuard is a transfer method that stops a run before it writes a blob whose padding would be a guess.
type paddingGuard struct {
	migrate.Method
	reread rowOpener // nil if the rows cannot be read again

	mu      sync.Mutex
	seen    blobtext.Column // the variants that search has found
	readAll bool            // search has reached the last row
}

// Move moves the rows, and returns errPadding if no row of the store shows how to write one of the new blobs.
func (g *paddingGuard) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes, err := g.Method.Move(ctx, rows)
	if err != nil {
		return nil, err
	}
	for i, o := range outcomes {
		row := rows[i]
		isOpen := func() bool { return row.LacksAlphabet() || row.LacksPadding(len(o.Blob)) }
		if o.Status != rowfile.Moved || !isOpen() {
			continue
		}
		if err := g.search(row.Column, isOpen); err != nil {
			return nil, fmt.Errorf("searching the rows for their Base64 variant: %w", err)
		}
		if row.LacksPadding(len(o.Blob)) {
			return nil, errPadding
		}
	}
	return outcomes, nil
}

// search lets column learn from all rows of the store, for as long as isOpen returns true. The answer may be in a row
// that the run has yet to read, or that an earlier start has passed.
func (g *paddingGuard) search(column *blobtext.Column, isOpen func() bool) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	column.LearnFrom(&g.seen)
	if g.reread == nil || g.readAll || !isOpen() {
		return nil
	}
	rows, end, err := g.reread()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end()) }()
	for isOpen() {
		row, err := rows.Next()
		if err == io.EOF {
			g.readAll = true
			return nil
		}
		if err != nil {
			return err
		}
		if row.Column != nil {
			g.seen.LearnFrom(row.Column)
			column.LearnFrom(row.Column)
		}
	}
	return nil
}

// paddingPlan passes on the rows of a plan, and predicts whether a run would stop with errPadding.
type paddingPlan struct {
	rowfile.Format
	ctx      context.Context
	transfer *transfer
	open     *rowfile.Row // the first row to move whose padding was unknown when it was read
}

// Next returns the next row.
func (p *paddingPlan) Next() (*rowfile.Row, error) {
	row, err := p.Format.Next()
	if err != nil || p.open != nil {
		return row, err
	}
	isValid := row.Err == nil || row.Err.Code == table.CodeTooLong // it may fit without padding
	if !isValid || row.Skip || !row.LacksPadding(p.newBlobBytes(row)) {
		return row, nil
	}
	toMove, err := p.transfer.CountNeedSource(p.ctx, []*rowfile.Row{row})
	if toMove > 0 {
		p.open = row
	}
	return row, err
}

// lacksPadding reports, after the last row, whether a run would stop.
func (p *paddingPlan) lacksPadding() bool {
	return p.open != nil && p.open.LacksPadding(p.newBlobBytes(p.open))
}

// newBlobBytes predicts the size of a row's new blob. If either side is another service, only a run can tell, and
// newBlobBytes returns a size that needs padding.
func (p *paddingPlan) newBlobBytes(row *rowfile.Row) int {
	if _, err := crypto.ParseBlob(row.Blob); err != nil {
		return 1
	}
	return max(p.transfer.to.NewBlobBytes(row), 1)
}
