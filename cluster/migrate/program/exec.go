package program

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"strings"
	"time"
	"unicode"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
)

// Error codes of rows that come from a program.
const (
	CodeNoID       = "NoID"       // the row's id is missing or cannot be acknowledged on a line
	CodeNotWritten = "NotWritten" // the program reports that it did not write the row
)

// Exec is a [migrate.RowStore] backed by a user-supplied program, which is started twice:
//
//	PROGRAM read     prints rows to standard output as JSON lines, in the same order every time
//	PROGRAM write    receives the moved rows with their new blobs on standard input, in that order
//
// Every row needs an id. The writer acknowledges each row, in order, with a line on its standard output: the id once
// the row is durable, or the id, a tab and a reason if it did not write the row, which then fails. It must acknowledge
// the rows that it has before it waits for more.
//
// A resumed run finds its last checkpoint by the ids. A row after the checkpoint may be sent to the writer again, or it
// may be read with its new blob and count as kept.
type Exec struct {
	// WrapRows, if not nil, wraps the format of the program's rows, for example with [migrate.NewUnique].
	WrapRows func(rowfile.Format) rowfile.Format
	// OnStall, if not nil, is called periodically while the writer does not acknowledge a row. The run waits
	// indefinitely.
	OnStall func(Stall)
	// Swap, if not nil, selects the writer's other protocol, which keeps the changes of other writers.
	Swap *Swap

	columns    rowfile.Columns
	grace      time.Duration // time that the writer gets to exit
	stallDelay time.Duration // time until the first call of OnStall

	launcher   *launcher // shared with the stores from Again
	reader     *process
	rows       rowfile.Format
	ids        hash.Hash // of the ids read so far
	last       string    // the last id read
	writer     *process
	cancelStop func() bool // cancels the stop that the end of the run's context would trigger
	watch      *stallWatch
}

// New returns a store for a shell command line. env is the program's entire environment; nil inherits this process's.
// The program's standard error goes to stderr.
func New(command string, env []string, columns rowfile.Columns, stderr io.Writer) *Exec {
	if _, file := stderr.(*os.File); !file {
		stderr = &syncWriter{to: stderr} // each process writes through its own goroutine
	}
	return newExec(&launcher{command: command, env: env, stderr: stderr}, columns)
}

// Again returns a new store for the same program. Kill on either store ends the processes of both.
func (e *Exec) Again() *Exec { return newExec(e.launcher, e.columns) }

func newExec(l *launcher, columns rowfile.Columns) *Exec {
	return &Exec{launcher: l, columns: columns, grace: exitGrace, stallDelay: remote.FirstWarningDelay}
}

// Begin starts the reader, skips the rows that earlier starts have processed, and starts the writer. When ctx is done,
// the writer is stopped after a grace period.
func (e *Exec) Begin(ctx context.Context, h journal.History) error {
	if err := e.startRead(); err != nil {
		return err
	}
	if err := migrate.SkipRows(ctx, e, h); err != nil {
		return err
	}
	if err := e.startWrite(); err != nil {
		return err
	}
	e.cancelStop = e.writer.stopAfter(ctx, e.grace)
	e.watch = &stallWatch{program: e.writer.name, report: e.OnStall, delay: e.stallDelay}
	return nil
}

// startRead starts the program with the argument "read", and sets e.rows to parse its output as JSON lines.
func (e *Exec) startRead() (err error) {
	e.reader, err = e.launcher.start("read", false)
	if err != nil {
		return err
	}
	e.rows = idCheckedRows{rowfile.NewJSONLines(e.reader.stdout, e.columns)}
	e.ids = sha256.New()
	if e.WrapRows != nil {
		e.rows = e.WrapRows(e.rows)
	}
	return nil
}

// startWrite starts the program with the argument "write" or "swap".
func (e *Exec) startWrite() (err error) {
	if e.Swap == nil {
		e.writer, err = e.launcher.start("write", true)
		return err
	}
	e.writer, err = e.launcher.start("swap", true)
	if err != nil {
		return err
	}
	e.writer.stdout = bufio.NewReaderSize(e.writer.stdout, maxSwapAckBytes)
	return nil
}

// Kill kills all processes of the program and their descendants, and prevents new ones from starting. Use it when this
// process is about to exit.
func (e *Exec) Kill() { e.launcher.kill() }

// idCheckedRows rejects the rows whose id a program could not acknowledge.
type idCheckedRows struct{ rowfile.Format }

// maxIDBytes limits an id, so that its acknowledgement fits on a line.
const maxIDBytes = 1024

// Next rejects a row whose id is missing, too long or has a control character, and clears that id.
func (r idCheckedRows) Next() (*rowfile.Row, error) {
	row, err := r.Format.Next()
	if err != nil {
		return nil, err
	}
	switch {
	case row.ID == "" || strings.ContainsFunc(row.ID, unicode.IsControl):
		row.Reject(
			CodeNoID, "the id is missing or contains a control character, so the program cannot acknowledge the row",
		)
	case len(row.ID) > maxIDBytes:
		row.Reject(
			CodeNoID, "the id has %d bytes, but the program can acknowledge ids of at most %d", len(row.ID), maxIDBytes,
		)
	default:
		return row, nil
	}
	row.ID = ""
	return row, nil
}

// Rows starts only the reader, for example to make a plan. The caller must call Close to stop it.
func (e *Exec) Rows(ctx context.Context) (rowfile.Format, error) {
	if err := e.startRead(); err != nil {
		return nil, err
	}
	return execRows{e.rows, ctx, e}, nil
}

// execRows adapts the reader's rows to [rowfile.Format].
type execRows struct {
	rowfile.Format
	ctx  context.Context
	exec *Exec
}

func (r execRows) Next() (*rowfile.Row, error) { return r.exec.Next(r.ctx) }

// Next returns the next row. It returns [io.EOF] only if the reader has exited successfully. If ctx is done during the
// call, the reader is stopped for good.
func (e *Exec) Next(ctx context.Context) (*rowfile.Row, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	cancelStop := e.reader.stopAfter(ctx, 0)
	defer cancelStop()
	row, err := e.rows.Next()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err == io.EOF:
		if err := e.reader.wait(); err != nil {
			return nil, err
		}
		return nil, io.EOF
	case err != nil:
		return nil, err
	}
	e.last = row.ID
	_, _ = io.WriteString(e.ids, row.ID+"\n") // a hash never fails
	return row, nil
}

// Position returns a digest of the ids read so far. The blobs are left out because the writer may have replaced them.
func (e *Exec) Position() journal.Position {
	return journal.Position{Digest: hex.EncodeToString(e.ids.Sum(nil)), Key: e.last}
}

// Write sends the moved rows to the writer and waits, without a time limit, until it has acknowledged each. It changes
// the outcome of a row that the writer rejects to Failed. After an error Write must not be called again.
func (e *Exec) Write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	if e.Swap != nil {
		return e.swap(ctx, rows, outcomes)
	}
	return e.exchange(rows, outcomes, e.rows.AppendRow, func(i int, reason string, rejected bool) error {
		if rejected {
			fail(&outcomes[i], CodeNotWritten, reason)
		}
		return nil
	})
}

// ackHandler interprets the acknowledgement of the row with index i. response is the text after the id and a tab.
type ackHandler func(i int, response string, hasTab bool) error

// exchange sends a line for each moved row to the writer, and passes the acknowledgements to handle.
func (e *Exec) exchange(
	rows []*rowfile.Row, outcomes []rowfile.Outcome,
	appendLine func([]byte, *rowfile.Row, *rowfile.Outcome) []byte, handle ackHandler,
) error {
	var text []byte
	for i, row := range rows {
		if outcomes[i].Status == rowfile.Moved {
			text = appendLine(text, row, &outcomes[i])
		}
	}
	// The writer may respond or exit before it has read everything, so the sending goroutine uses neither e nor
	// outcomes.
	input := e.writer.stdin
	sent := make(chan error, 1)
	go func() {
		_, err := input.Write(text)
		sent <- err
	}()
	defer e.watch.stop()
	err := e.readAcks(rows, outcomes, handle)
	if err != nil {
		return e.abortWriter(err, sent)
	}
	return <-sent
}

// maxReasonBytes limits how much of a program's message is repeated in a failure.
const maxReasonBytes = 1000

// fail changes an outcome to a failure.
func fail(o *rowfile.Outcome, code, reason string) {
	reason = strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "")
	*o = rowfile.Outcome{Status: rowfile.Failed, From: o.From, Err: &rowfile.RowError{Code: code, Reason: reason}}
}

// readAcks reads the acknowledgement of each moved row, checks its id, and passes the rest to handle.
func (e *Exec) readAcks(rows []*rowfile.Row, outcomes []rowfile.Outcome, handle ackHandler) error {
	for i, row := range rows {
		if outcomes[i].Status != rowfile.Moved {
			continue
		}
		e.watch.waitFor(row.Number)
		line, err := e.writer.stdout.ReadSlice('\n')
		switch {
		case (err == io.EOF || errors.Is(err, os.ErrClosed)) && e.writer.wasStopped(): // the run was stopped
			return fmt.Errorf("%w: %s had not acknowledged row %d", migrate.ErrStopped, e.writer.name, row.Number)
		case err == io.EOF:
			return fmt.Errorf("%s exited before it acknowledged row %d", e.writer.name, row.Number)
		case errors.Is(err, bufio.ErrBufferFull):
			return fmt.Errorf("%s acknowledged row %d with a line that is too long", e.writer.name, row.Number)
		case err != nil:
			return fmt.Errorf("%s: %w", e.writer.name, err)
		}
		id, response, hasTab := strings.Cut(string(rowfile.TrimLineEnding(line)), "\t")
		if id != row.ID {
			return fmt.Errorf(
				"%s acknowledged id %q, but row %d has id %q", e.writer.name, id[:min(len(id), maxReasonBytes)],
				row.Number,
				row.ID,
			)
		}
		if err := handle(i, response, hasTab); err != nil {
			return err
		}
	}
	return nil
}

// abortWriter stops a writer that has violated the protocol, waits for the sending goroutine, and adds the writer's
// exit status to err.
func (e *Exec) abortWriter(err error, sent <-chan error) error {
	failed := e.writer
	e.writer = nil
	e.cancelStop()
	// the delay preserves the status of a writer that is already exiting
	late := time.AfterFunc(time.Second, failed.stop)
	defer late.Stop()
	closeErr := failed.stdin.Close()
	<-sent // the result no longer matters
	return errors.Join(failed.drain(), err, closeErr)
}

// Sync does nothing, because acknowledged rows are already durable.
func (e *Exec) Sync() (int64, error) { return 0, nil }

// Close closes the writer's input, gives it a grace period to exit, and stops the reader. It returns the writer's exit
// error, since the writer may detect a failure late.
func (e *Exec) Close() (err error) {
	if e.writer != nil {
		e.cancelStop()
		err = e.writer.finish(e.grace)
	}
	if e.reader != nil {
		e.reader.stop()
		_ = e.reader.wait() // it was just stopped, or Next has reported its status
	}
	if rows, ok := e.rows.(io.Closer); ok {
		err = errors.Join(err, rows.Close())
	}
	return err
}

// KeepsContexts marks Exec as a store that passes each row's encryption context to the writer.
func (e *Exec) KeepsContexts() {}
