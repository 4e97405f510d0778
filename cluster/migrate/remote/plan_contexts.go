package remote

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto/blobtext"
)

// sampleKey identifies the rows of a group whose encryption contexts have the same names. A missing or wrong context
// normally affects all of them alike.
type sampleKey struct {
	group, names string
	// size is that of a ciphertext of Vault. It tells the plaintexts apart that are empty or too large.
	size int
}

// sample is the result of decrypting the first rows with one sampleKey.
type sample struct {
	opens    bool // a row has opened, so the later ones are not tried
	failures int
	rowErr   *rowfile.RowError // of the last row that failed
}

// maxSampleFailures is the number of rows that must fail before the others are predicted to fail too. It keeps a few
// corrupt rows from condemning the rest.
const maxSampleFailures = 20

// checkContexts has the source decrypt the first rows of each sample, until one opens. It stores the errors of the rows
// that would fail in routed.
func (p *Plan) checkContexts(ctx context.Context, rows []*rowfile.Row, routed []lookupResult[route]) error {
	undecided := map[*sample][]int{}
	for i, row := range rows {
		if s := p.sampleOf(row, routed[i]); s != nil && !s.opens {
			undecided[s] = append(undecided[s], i)
		}
	}
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(migrate.DefaultParallel)
	for s, indexes := range undecided {
		calls.Go(func() error {
			for _, i := range indexes {
				if err := p.addToSample(ctx, s, rows[i]); err != nil || s.opens {
					return err
				}
				routed[i].rowErr = s.rowErr
			}
			return nil
		})
	}
	return calls.Wait()
}

// sampleOf returns the sample for a row, or nil if the row would not be moved, its key is unknown, or its group is not
// checked.
func (p *Plan) sampleOf(row *rowfile.Row, found lookupResult[route]) *sample {
	key := sampleKey{group: found.value.groupKey()}
	g := p.groups[key.group]
	if found.rowErr != nil || found.value.kept || found.value.source == "" || g == nil || g.Problem != "" {
		return nil
	}
	for _, pair := range row.Context.Pairs() {
		key.names += pair.Name + "\x00"
	}
	if v, ok := blobtext.ParseVault(row.Blob); ok {
		key.size = v.Bytes
	}
	if p.samples[key] == nil && len(p.samples) < journal.MaxGroups {
		p.samples[key] = &sample{}
	}
	return p.samples[key]
}

// addToSample tries to decrypt a row, unless too many of the sample have failed.
func (p *Plan) addToSample(ctx context.Context, s *sample, row *rowfile.Row) error {
	if s.failures == maxSampleFailures {
		return nil
	}
	rowErr, err := p.method.tryDecrypt(ctx, row)
	s.opens = rowErr == nil
	if err != nil || s.opens {
		return err
	}
	s.failures++
	if rowErr.Code == rowfile.CodeEmpty || rowErr.Code == rowfile.CodeTooLarge {
		s.rowErr = rowErr
		return nil
	}
	hint := "check the row's encryption context"
	if row.Context.Empty() {
		hint = "the row has no encryption context, and may need one"
	}
	s.rowErr = &rowfile.RowError{Code: rowErr.Code, Reason: fmt.Sprintf("%s (%s)", rowErr.Reason, hint)}
	return nil
}

func (n *Native) tryDecrypt(ctx context.Context, row *rowfile.Row) (*rowfile.RowError, error) {
	rejected, err := n.decrypt(ctx, sideSource, []*rowfile.Row{row})
	if err != nil {
		return nil, err
	}
	return rejected[0], nil
}

func (s *Standard) tryDecrypt(ctx context.Context, row *rowfile.Row) (*rowfile.RowError, error) {
	_, rowErr, err := s.exportKey(ctx, row)
	return rowErr, err
}

func (p *Plaintext) tryDecrypt(ctx context.Context, row *rowfile.Row) (*rowfile.RowError, error) {
	if !p.PlanDecrypts {
		return nil, nil
	}
	exported, rowErr, err := p.exportKey(ctx, row)
	exported.plaintext.Wipe()
	return rowErr, err
}
