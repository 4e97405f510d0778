package audit

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/verify"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/textfile"
)

// verifyView is the verdict on folders, and where the reports are recorded.
type verifyView struct {
	verify.Result
	Reports     []reportView `json:"reports,omitempty"`
	SilentNodes []string     `json:"silent_nodes,omitempty"` // of a region that was asked
}

type reportView struct {
	File     string `json:"file"`
	Digest   string `json:"digest"`
	Recorded bool   `json:"recorded"`
}

func newVerifyCommand() *cobra.Command {
	v := &cli.Verb{}
	kept := []string{}
	c := &cobra.Command{
		Use:   "verify FOLDER... [--checkpoint FILE]",
		Short: "Prove that the files of a trail are as they were written",
		Long: `Reads the trails of one region in and below the folders, without a server and without writing
anything. It names the lines that were changed, cut, moved or are missing, or, where hashes were
made anew, the two checkpoints around them; and it says what no checkpoint covers, what was removed
and what was lost with power. Exit code 6: there is a fault.

Without --checkpoint that is the trail's own word. With what "meridian audit checkpoint" has
printed earlier it is proof up to there, also against those who run the region.

An argument that is a file is a report of "meridian migrate report --record": its record is looked
for in the folders. Without a folder the region is asked, which needs meridian:SearchAuditTrail.`,
		Example: `  meridian audit verify copy/ --checkpoint january.txt --checkpoint today.txt
  meridian audit verify report.md copy/
  meridian audit verify report.md --region cn-shanghai`,
		Args: cobra.MinimumNArgs(1),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.Output.Check(c); err != nil {
			return err
		}
		view := &verifyView{Result: verify.Result{Streams: []verify.Stream{}, Findings: []verify.Finding{}}}
		folders, err := view.sortOut(args)
		switch {
		case err != nil:
			return err
		case len(folders) == 0 && len(kept) > 0:
			return cli.UsageError("--checkpoint proves files: give the folders of the trail too")
		case len(folders) == 0:
			return v.Run(view.ask)(c, nil)
		case v.Explain:
			return cli.UsageError("--explain-api: with a folder no request is sent")
		}
		if err := view.read(c.Context(), folders, kept); err != nil {
			return err
		}
		return view.conclude(v.Output.Printer(c))
	}
	v.AddTo(c)
	c.Flags().StringArrayVar(&kept, "checkpoint", nil, "`FILE` with checkpoints that were kept elsewhere; may be repeated")
	return c
}

// sortOut takes the reports among the arguments, and returns the others.
func (v *verifyView) sortOut(args []string) (folders []string, err error) {
	for _, path := range args {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, cli.UsageError("%q is not there: give the folder of a trail, or a report", path)
		case err != nil:
			return nil, err
		case info.IsDir():
			folders = append(folders, path)
			continue
		case !info.Mode().IsRegular():
			return nil, cli.UsageError("%q is neither a folder nor a file", path)
		}
		digest, err := digestOf(path)
		if err != nil {
			return nil, err
		}
		v.Reports = append(v.Reports, reportView{File: path, Digest: digest})
	}
	return folders, nil
}

// digestOf is that of a report. The files of a trail, which a shell's * gives, are none.
func digestOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 4096))
	if err != nil {
		return "", err
	}
	if notes, _ := auditlog.ParseCheckpoints(head); len(notes) > 0 {
		return "", cli.UsageError("%q has checkpoints: give it as --checkpoint FILE, beside the folders of the trail", path)
	}
	if strings.HasPrefix(string(head), `{"line":"`) || strings.HasSuffix(path, ".jsonl.zst") {
		return "", cli.UsageError("%q has lines of a trail, which are verified together: give the folder of its node", path)
	}
	sum := sha256.New()
	sum.Write(head)
	_, err = io.Copy(sum, f)
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}

func (v *verifyView) read(ctx context.Context, folders, kept []string) error {
	o := verify.Options{Now: time.Now()}
	for _, path := range kept {
		all, err := readKept(path)
		if err != nil {
			return cli.UsageError("--checkpoint %q: %w; want what meridian audit checkpoint has printed", path, err)
		}
		o.Checkpoints = append(o.Checkpoints, all...)
	}
	for _, r := range v.Reports {
		o.Reports = append(o.Reports, r.Digest)
	}
	result, err := verify.Folders(ctx, folders, o)
	switch {
	case errors.Is(err, verify.ErrNoTrail):
		return cli.UsageError("%w; a node has it in the folder audit of its data, or in audit.dir", err)
	case errors.Is(err, verify.ErrTwice):
		return cli.UsageError("%w; verify one copy at a time", err)
	case errors.Is(err, verify.ErrKeys):
		return cli.Fail(cli.ExitVerification, fmt.Errorf("%w: they are of two regions, or one is forged", err))
	case err != nil:
		return err
	}
	v.Result = *result
	return nil
}

func readKept(path string) ([]auditlog.Checkpoint, error) {
	text, err := textfile.ReadFile(path, auditlog.MaxCheckpointsBytes)
	if err != nil {
		return nil, err
	}
	all, err := auditlog.ParseCheckpoints(text)
	if err == nil && len(all) == 0 {
		err = errors.New("it is empty")
	}
	return all, err
}

// ask has the region look for the reports.
func (v *verifyView) ask(ctx context.Context, s *cli.Session, _ []string) error {
	for _, r := range v.Reports {
		lines, silent, err := findRecords(ctx, s, r.Digest)
		if err != nil {
			return err
		}
		v.SilentNodes = append(v.SilentNodes, silent...)
		for _, l := range lines {
			at, err := time.Parse(auditlog.TimeLayout, l.Time)
			if err != nil {
				return fmt.Errorf("the answer can't be read: %w", err)
			}
			v.Records = append(v.Records, verify.Record{Digest: r.Digest, Line: l.Line, Time: at, Who: l.Who})
		}
	}
	v.SilentNodes = slices.Compact(slices.Sorted(slices.Values(v.SilentNodes)))
	return v.conclude(s.Printer)
}

// counts is false for a line behind the auditor's checkpoint: anybody may have appended it.
func (v *verifyView) counts(r verify.Record) bool { return r.Proved || !v.Checkpoint }

// conclude prints the view, and returns what it has to fail with.
func (v *verifyView) conclude(p *cli.Printer) error {
	var unrecorded []string
	for i, r := range v.Reports {
		v.Reports[i].Recorded = slices.ContainsFunc(v.Records, func(record verify.Record) bool { return record.Digest == r.Digest && v.counts(record) })
		if !v.Reports[i].Recorded {
			unrecorded = append(unrecorded, cli.Printable(r.File))
		}
	}
	if err := p.Value(v, func(w io.Writer) { v.write(p, w) }); err != nil {
		return err
	}
	switch reports := strings.Join(unrecorded, ", "); {
	case v.Faults > 0:
		return cli.Fail(cli.ExitVerification, fmt.Errorf("the trail does not verify: %s", cli.Counted(uint64(v.Faults), "fault", "faults")))
	case reports != "" && len(v.SilentNodes) > 0:
		return cli.Fail(cli.ExitUnavailable, fmt.Errorf("no record of %s was found, but there is %s", reports, silence(v.SilentNodes)))
	case reports != "" && slices.ContainsFunc(v.Records, func(r verify.Record) bool { return !v.counts(r) }):
		return cli.Fail(cli.ExitVerification, fmt.Errorf("no record of %s is proved: take a checkpoint after it, and copy the folders again", reports))
	case reports != "":
		return cli.Fail(cli.ExitVerification, fmt.Errorf("this trail has no record of %s: the file was changed, or recorded elsewhere, or never", reports))
	}
	return nil
}
