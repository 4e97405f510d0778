package migrate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"meridian/cluster/migrate/external"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// oldRows returns the rows that the rollback or redo would write. They are opened only when they are read, so that a
// command that decrypts nothing does not need their contexts.
func (f *rollbackFlags) oldRows(
	ctx context.Context, p *cliout.Printer, changed changedStore, undoLog undo.File, to undo.Restorer,
) remote.OldRows {
	return func(do func([]*rowfile.Row) error) error {
		store, end, err := changed.openWithContexts(ctx, p)
		if err != nil {
			return err
		}
		defer end()
		pairs, err := store.Pairs(undoLog)
		if err != nil {
			return err
		}
		defer pairs.Close()
		screen := to
		if _, isTable := changed.(changedTable); isTable { // a table has no unreadable rows, and a second read would cost round trips
			screen = nil
		}
		checked := 0
		next := time.Now().Add(progressInterval)
		return tableError(pairs.EachRestorable(ctx, screen, func(rows []*rowfile.Row) error {
			if !p.NoProgress && time.Now().After(next) {
				next = time.Now().Add(progressInterval)
				p.Warn("checked %d, %s 0", checked, f.words().done)
			}
			checked += len(rows)
			return do(rows)
		}))
	}
}

// contextAdvice returns "" if --context is that of the run. The journal has only the hashes of its values.
func (f *rollbackFlags) contextAdvice(h journal.Header) string {
	recorded := h.Options[journal.OptionContext]
	if recorded == journal.RedactValues(f.context) {
		return ""
	}
	if f.part != nil {
		return placesAdvice(h)
	}
	return fmt.Sprintf("pass the same --context as for the run, which used %q", recorded)
}

// oldRowError explains why a ciphertext that has not decrypted stops the rollback or redo.
func (f *rollbackFlags) oldRowError(h journal.Header, err *remote.OldRowError) error {
	if err.Cause.Code == remote.CodeDenied {
		return f.checkError(clierr.Fail(clierr.ExitDenied, fmt.Errorf("the %s %w", f.words().age, err)))
	}
	advice := f.contextAdvice(h)
	if advice == "" {
		advice = "restore the key or the row's context if it was replaced after the run"
	}
	failure := strings.TrimSuffix(err.Error(), "; "+external.EnvelopeAdvice) // a row that has moved is no envelope
	return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
		"nothing was %s, because %s does not decrypt the %s %s; %s, or %s",
		f.words().done, f.asked, f.words().age, strings.TrimSuffix(failure, "."), advice, f.forceAdvice(),
	))
}
