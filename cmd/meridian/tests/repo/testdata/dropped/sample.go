// Package dropped is the input of TestAnalysisFindsDroppedErrors. A comment that starts with "want" is on each line that
// the analysis must report.
package dropped

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"strconv"
	"strings"
)

var errOther = errors.New("other")

func step() error { return nil }

func find() (*int, error) { return nil, nil }

func neverRead(f *os.File, w *bufio.Writer) {
	step()            // want ignores
	_ = step()        // want ignores
	_, _ = find()     // want ignores
	go step()         // want ignores
	defer f.Sync()    // want ignores
	defer f.Close()   // want ignores
	w.Flush()         // want ignores
	fmt.Fprint(f, "") // want ignores
	err := step()     // want drops
	_ = err           // want ignores
}

func overwritten() error {
	err := step() // want drops
	err = step()
	return err
}

func overwrittenInLoop() (err error) {
	for range 2 {
		err = step() // want drops
	}
	return
}

func shadowed() (err error) {
	if _, err := find(); err == nil { // want drops
		err = step() // want drops
	}
	return err
}

func returnsNil() error {
	if err := step(); err != nil { // want drops
		return nil
	}
	if step() != nil { // want drops
		return nil
	}
	_, err := strconv.Atoi("") // want drops
	if err != nil {
		return nil
	}
	return nil
}

func continues(all iter.Seq2[int, error]) error {
	for _, err := range all { // want drops
		if err != nil {
			continue
		}
	}
	return nil
}

func onlyLogs() {
	if err := step(); err != nil { // want logs
		slog.Warn("failed", "error", err.Error())
	}
}

func handlesOnlyOneKind() error {
	switch err := step(); { // want drops
	case errors.Is(err, fs.ErrNotExist):
		return err
	}
	err := step() // want drops
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr
	}
	return nil
}

func joinsOnlyOne() error {
	first := step()
	second := step() // want drops
	if second != nil {
		return errors.Join(first)
	}
	return first
}

func losesParameter(err error) error { // want drops
	if err != nil {
		return nil
	}
	return step()
}

func losesResultDespiteDefer() (err error) {
	err = step() // want drops
	defer func() { err = errors.Join(err, step()) }()
	return nil
}

func losesCancellation(ctx context.Context) error {
	if err := ctx.Err(); err != nil { // want drops
		return nil
	}
	return step()
}

var inLiteral = func() { step() } // want ignores

func syncsBeforeFailure(f *os.File) error {
	f.Sync() // want ignores
	return errOther
}

func wraps() error {
	err := step()
	if err == nil {
		err = step()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("step: %w", err)
	}
	return nil
}

func replaces(f *os.File) error {
	if err := step(); err != nil {
		f.Close()
		return errOther
	}
	return f.Close()
}

func storesAndPassesOn(s *struct{ err error }, results chan error, report func(error)) {
	s.err = step()
	err := step()
	results <- err
	if err := step(); err != nil {
		report(err)
	}
}

func setsOuterVariable() (err error) {
	func() { err = step() }()
	return
}

func forgetsOuterVariable(each func(func() bool)) error {
	var err error
	each(func() bool {
		err = step() // want drops
		return err == nil
	})
	return nil
}

func returnsOuterVariable(each func(func() bool)) error {
	var err error
	each(func() bool {
		err = step()
		return err == nil
	})
	return err
}

func testsOtherResult() error {
	if found, err := find(); found == nil {
		return err
	}
	return nil
}

func isNumber(text string) bool {
	if _, err := strconv.Atoi(text); err != nil {
		return false
	}
	return true
}

func harmless(ctx context.Context, b *strings.Builder) error {
	b.WriteString("")
	fmt.Fprintln(os.Stderr)
	if ctx.Err() != nil {
		return nil
	}
	f, err := os.Open("")
	if err != nil {
		return err
	}
	defer f.Close()
	return nil
}
