package report

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// Report is the record of a run, built from its journal and output. It is not signed, so it proves no more than those
// files do.
type Report struct {
	Tool    string            `json:"tool"` // version of the program that created the report
	Journal string            `json:"journal"`
	Method  string            `json:"way"`
	From    string            `json:"from"`
	To      string            `json:"to"`
	Options map[string]string `json:"options"`
	// Plaintext is true if data keys were in plaintext outside both regions: in the memory of the migration client, or
	// of a verification (see Exposures).
	Plaintext bool              `json:"plaintext_outside"`
	Exposures journal.Exposures `json:"opened,omitzero"`
	Done      bool              `json:"done"`
	journal.RunStatus
	// Status says whether some or all of the old blobs have since been restored.
	undo.Status
	Rows    int64             `json:"rows"`
	Counts  journal.Counts    `json:"counts"`
	Started time.Time         `json:"began,omitzero"` // the first start
	Ended   time.Time         `json:"ended,omitzero"` // the last checkpoint
	Starts  []journal.Start   `json:"starts"`
	Traffic []journal.Traffic `json:"traffic"` // over all starts

	Sources []KeyCount           `json:"sources"` // rows by their old key version
	Targets []KeyCount           `json:"targets"` // moved rows by their new key version
	Groups  []journal.GroupCount `json:"groups"`  // rows by both

	Codes    []CodeCount       `json:"failed_by_code"`       // most frequent first
	Failures []journal.Failure `json:"failed"`               // the first failures
	Omitted  int64             `json:"failed_cut,omitempty"` // failures that are not listed

	Input FileDigest `json:"input"` // the part that was read
	// InPlace is true if the rows were replaced in place. Output then describes the undo log, or is empty for a
	// run through a program, which has none.
	InPlace bool       `json:"in_place,omitempty"`
	Output  FileDigest `json:"output"` // as it is now

	unlisted []journal.Failure // the omitted failures that the history has
}

// KeyCount counts the outcomes of the rows under one key version.
type KeyCount struct {
	Region  string `json:"region,omitempty"` // empty, like Key and Version, for rows without a blob
	Key     string `json:"key,omitempty"`
	Version string `json:"version,omitempty"`
	journal.Counts
}

// CodeCount is the number of rows that failed with one error code.
type CodeCount struct {
	Code string `json:"code"`
	Rows int64  `json:"rows"`
}

// FileDigest identifies a file by name, size and SHA-256.
type FileDigest struct {
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`
	Digest string `json:"sha256,omitempty"`
	// Problem says why there is no digest, or how the file differs from the journal's record.
	Problem string `json:"problem,omitempty"`
}

// New builds the report of a run, listing at most maxFailures failures. It reads the whole output to compute its
// digest. A missing or resized output is noted in Output.Problem and is not an error. The caller sets Tool and
// RunStatus.
func New(
	ctx context.Context, journalPath string, header journal.Header, h journal.History, maxFailures int,
) (Report, error) {
	last := h.Last()
	r := Report{
		Journal: journalPath, Method: header.Method, From: header.From, To: header.To, Options: header.Options,
		Plaintext: header.Method == journal.MethodPlaintext || h.Exposures.Times > 0, Exposures: h.Exposures,
		Done: last.Done, Rows: last.Rows, Counts: last.Counts, Starts: h.Starts, Traffic: h.Traffic(), Groups: h.Groups,
		Sources: keyCounts(h.Groups, func(g journal.GroupCount) string { return g.Source }),
		Targets: keyCounts(
			slices.DeleteFunc(slices.Clone(h.Groups), func(g journal.GroupCount) bool { return g.Target == "" }),
			func(g journal.GroupCount) string { return g.Target },
		),
		Failures: h.Failures[:min(len(h.Failures), maxFailures)],
		Input:    FileDigest{Name: header.Input, Bytes: last.Input, Digest: last.Digest},
	}
	r.unlisted = h.Failures[len(r.Failures):]
	r.Omitted = r.Counts.Failed - int64(len(r.Failures))
	for code, rows := range h.Codes {
		r.Codes = append(r.Codes, CodeCount{code, rows})
	}
	slices.SortFunc(
		r.Codes, func(a, b CodeCount) int { return cmp.Or(cmp.Compare(b.Rows, a.Rows), cmp.Compare(a.Code, b.Code)) },
	)
	for _, s := range h.Starts {
		if r.Started.IsZero() || s.At.Before(r.Started) {
			r.Started = s.At
		}
		if s.Last.After(r.Ended) {
			r.Ended = s.Last
		}
	}
	if journal.IsProgramRun(header) {
		r.InPlace = true
		return r, nil
	}
	var err error
	r.Status, err = undo.ReadStatus(journalPath, header, h)
	if err != nil {
		return r, err
	}
	output := header.Output
	if output == "" { // an in-place run, whose only output is the undo log
		r.InPlace = true
		output = undo.Path(journalPath)
	}
	r.Output, err = digestOutput(ctx, output, last)
	if (r.Begun || r.InPlace && r.Done) && r.Output.Bytes > last.Output {
		r.Output.Problem = "" // a rollback appends to the undo log, and so does a finished run that moves rows again
	}
	return r, err
}

// State describes the state of a run for the user.
func State(done bool, status journal.RunStatus, rollback undo.Status) string {
	state := "done"
	switch {
	case !done && !rollback.Begun:
		return status.DescribeUnfinished()
	case !done:
		state = "not done"
	}
	switch {
	case !rollback.Begun:
		return state
	case !rollback.Ended:
		return state + ", and partly rolled back, or redone after a rollback: rollback --dry-run counts the moved rows"
	case rollback.Left > 0:
		return fmt.Sprintf("%s, and rolled back except for %s rows", state, formatCount(rollback.Left))
	}
	return state + ", and rolled back"
}

// KeptNote explains the number of kept rows of a run in place that was resumed, and returns "" for any other run. The
// rows that a killed process has written since its last checkpoint are found under their new key, and count as kept.
func KeptNote(isInPlace bool, starts int, kept int64) string {
	if !isInPlace || starts < 2 || kept == 0 {
		return ""
	}
	return "The kept rows were already under their new key. They include any that this run moved just before it was " +
		"interrupted."
}

// keyCounts sums the groups by the key version that keyOf selects.
func keyCounts(groups []journal.GroupCount, keyOf func(journal.GroupCount) string) []KeyCount {
	sums := map[string]journal.Counts{}
	for _, g := range groups {
		c := sums[keyOf(g)]
		c.Add(g.Counts)
		sums[keyOf(g)] = c
	}
	list := make([]KeyCount, 0, len(sums))
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		k := KeyCount{Counts: sums[name]}
		k.Region, k.Key, _ = strings.Cut(name, "/")
		k.Key, k.Version, _ = strings.Cut(k.Key, "/")
		list = append(list, k)
	}
	return list
}

// digestOutput hashes the output file, if the run has written one, and compares its size with the last checkpoint. A
// file that is missing, irregular or of another size sets Problem and is not an error.
func digestOutput(ctx context.Context, path string, last journal.Checkpoint) (FileDigest, error) {
	d := FileDigest{Name: path, Bytes: last.Output}
	if last.Output == 0 {
		return d, nil
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.Problem = "the file is missing"
		return d, nil
	case err == nil && !info.Mode().IsRegular():
		d.Problem = "no longer a regular file"
		return d, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return d, err
	}
	defer file.Close()
	hash := sha256.New()
	d.Bytes, err = io.Copy(hash, contextReader{ctx, file})
	if err != nil {
		return d, err
	}
	d.Digest = hex.EncodeToString(hash.Sum(nil))
	switch {
	case last.Done && d.Bytes != last.Output, d.Bytes < last.Output:
		d.Problem = "modified: its length has changed since the run wrote it"
	case d.Bytes > last.Output:
		d.Problem = "the run is not done: the file has data after the last checkpoint"
	}
	return d, nil
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}
