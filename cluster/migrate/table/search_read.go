package table

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// watchInterval is the pause between two checks whether the search holds up others.
	watchInterval = 400 * time.Millisecond
	// watchBackoff is the pause after a check has failed, so that refused logins do not flood the server's log.
	watchBackoff = 3 * time.Second
)

// readTables reads the unread tables in one transaction. A table that has changed stays unread.
func (s *Search) readTables(parent context.Context, visit Visitor, isSnapshot bool) error {
	conn, err := s.db.pool.Conn(parent)
	if err != nil {
		return wrapError(s.db, "starting the search", err)
	}
	defer discard(parent, conn)
	tx, err := s.db.beginSearch(parent, conn, isSnapshot)
	if err != nil {
		return wrapError(s.db, "starting the search", err)
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, stop := context.WithCancelCause(parent)
	defer stop(nil)
	watcher.Go(func() { watch(ctx, tx, stop) })
	for i, t := range s.Tables {
		if t.isRead {
			continue
		}
		err := s.readTable(ctx, tx, i, visit)
		switch class := s.db.classify(err); {
		case err == nil:
			t.isRead = true
		case parent.Err() != nil:
			return parent.Err()
		case ctx.Err() != nil:
			return &Error{Op: "searching " + t.Name, Transient: true, err: context.Cause(ctx)}
		case errors.Is(err, errChanged):
			s.noteChanged(t.Name)
		case errors.As(err, new(refusalError)), !class.isTransient() && class != classFatal:
			t.refuse(err, class)
			s.noteRefusal(t)
		case class.isTransient():
			return &Error{Op: "searching " + t.Name, Transient: true, err: fmt.Errorf(
				"%w. An outage, a long pause, a lock or a replica's recovery has ended the search; repeat the command", err,
			)}
		default:
			return &Error{Op: "searching " + t.Name, err: err}
		}
	}
	return nil
}

// discard closes a connection instead of returning it to the pool, which ends its settings. It first ends the
// transaction, so that a pooler can keep its own connection to the server.
func discard(ctx context.Context, conn *sql.Conn) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	_, _ = conn.ExecContext(ctx, "ROLLBACK")                   // if that fails, closing ends the transaction
	_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // it returns that error, or that conn is closed
}

// watch calls stop once tx holds up others, or returns when ctx ends. A check that fails changes nothing, so a server
// without a connection to spare is searched all the same. A check has no deadline, because a pooler would keep each
// abandoned one in its queue.
func watch(ctx context.Context, tx searchTx, stop context.CancelCauseFunc) {
	for pause := watchInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		switch err := tx.checkQueue(ctx); {
		case errors.Is(err, errYielded):
			stop(err)
		case err != nil:
			pause = watchBackoff
		default:
			pause = watchInterval
		}
	}
}

// refusalError is a reason for which the search itself does not read a table.
type refusalError string

func (e refusalError) Error() string { return string(e) }

// refuse records that a table cannot be read, or only in part.
func (t *SearchedTable) refuse(err error, class errorClass) {
	t.isRead = true
	t.refusal = &HiddenPlace{Name: t.Name, Reason: err.Error()}
	if errors.Is(err, errRowSecurity) {
		t.refusal.Reason = reasonRowSecurity
	}
	if t.Rows == 0 && class != classDenied { // a denial may concern only some rows or columns
		t.refusal.Exclude = literalPattern(t.Name)
	}
}

func (s *Search) readTable(ctx context.Context, tx searchTx, index int, visit Visitor) error {
	const progressBytes = 1 << 20
	t := s.Tables[index]
	var key [][]byte
	rowName := func() RowName { return t.rowName(key) }
	unreported := progressBytes
	return tx.scan(ctx, t, func(values [][]byte) error {
		t.Rows++
		key = values[len(t.Columns):]
		for i, value := range values[:len(t.Columns)] {
			unreported += len(value) + 1
			if len(value) < minValueBytes {
				continue
			}
			if err := visit(t, i, value, rowName); err != nil {
				return err
			}
		}
		if unreported >= progressBytes && s.OnProgress != nil {
			unreported = 0
			s.OnProgress(index)
		}
		return nil
	})
}

// isolationLevel returns the level for [searcher.beginSearch]. The server's default may be SERIALIZABLE, in which a
// SELECT of MySQL locks its rows.
func isolationLevel(isSnapshot bool) string {
	if isSnapshot {
		return "REPEATABLE READ"
	}
	return "READ COMMITTED"
}
