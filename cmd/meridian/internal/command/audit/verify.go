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
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// verifyView is the result of `meridian audit verify`: the findings on the log files, and whether each migration report
// is recorded in the log.
type verifyView struct {
	verify.Result
	Reports          []reportView `json:"reports,omitempty"`
	UnreachableNodes []string     `json:"silent_nodes,omitempty"` // set only if the region was searched
}

type reportView struct {
	File     string `json:"file"`
	Digest   string `json:"digest"`
	Recorded bool   `json:"recorded"`
}

// newVerifyCommand returns `meridian audit verify`, which verifies copies of audit logs and looks for the records of
// migration reports. It calls the region only if no directory is given.
func newVerifyCommand() *cobra.Command {
	v := &cli.APICommand{}
	checkpointFiles := []string{}
	c := &cobra.Command{
		Use:   "verify DIR... [--checkpoint FILE]",
		Short: "Verify that audit log files have not been modified",
		Long: `Verifies the audit logs of one region in the given directories and their
subdirectories. It needs no server and writes nothing. It reports records that
were modified, truncated, moved or are missing; if hashes were recomputed, it
reports the two checkpoints around them. It also reports records that no
checkpoint covers, that were removed, or that were lost in a power failure. The
exit code is 6 if verification fails.

Without --checkpoint, the command shows only that the log is consistent with
itself. With earlier output of "meridian audit checkpoint", it proves integrity up
to that checkpoint, even against the region's operators.

An argument that is a file must be a report from "meridian migrate report --record".
The command looks for the report's audit record in the directories. Without a
directory it queries the region, which requires meridian:SearchAuditTrail.`,
		Example: `  meridian audit verify copy/ --checkpoint january.txt --checkpoint today.txt
  meridian audit verify report.md copy/
  meridian audit verify report.md --region cn-shanghai`,
		Args: cobra.MinimumNArgs(1),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.Output.Check(c); err != nil {
			return err
		}
		view := &verifyView{Result: verify.Result{Streams: []verify.StreamResult{}, Findings: []verify.Finding{}}}
		dirs, err := view.classifyArgs(args)
		switch {
		case err != nil:
			return err
		case len(dirs) == 0 && len(checkpointFiles) > 0:
			return clierr.UsageError("--checkpoint verifies files: also pass the audit log directories")
		case len(dirs) == 0:
			return v.Run(view.searchRegion)(c, nil)
		}
		if err := view.verifyDirs(c.Context(), dirs, checkpointFiles); err != nil {
			return err
		}
		return view.finish(v.Output.Printer(c))
	}
	v.AddTo(c)
	c.Flags().StringArrayVar(&checkpointFiles, "checkpoint", nil,
		"`FILE` with checkpoints that were stored elsewhere; may be repeated")
	return c
}

// classifyArgs returns the arguments that are directories. It takes each regular file as a migration report and adds it
// to v.Reports with its digest.
func (v *verifyView) classifyArgs(args []string) (dirs []string, err error) {
	for _, path := range args {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, clierr.UsageError("%q does not exist: pass an audit log directory or a report", path)
		case err != nil:
			return nil, err
		case info.IsDir():
			dirs = append(dirs, path)
			continue
		case !info.Mode().IsRegular():
			return nil, clierr.UsageError("%q is neither a directory nor a regular file", path)
		}
		digest, err := reportDigest(path)
		if err != nil {
			return nil, err
		}
		v.Reports = append(v.Reports, reportView{File: path, Digest: digest})
	}
	return dirs, nil
}

// reportDigest returns the SHA-256 of a report file, in hex. It rejects checkpoint files and audit log files, which a
// shell glob easily passes by mistake.
func reportDigest(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	prefix, err := io.ReadAll(io.LimitReader(f, 4096))
	if err != nil {
		return "", err
	}
	if notes, _ := readCheckpointFile(path); len(notes) > 0 { // a report is not expected to parse
		return "", clierr.UsageError(
			"%q contains checkpoints: pass it as --checkpoint FILE, together with the audit log directories", path,
		)
	}
	if strings.HasPrefix(string(prefix), `{"line":"`) || strings.HasSuffix(path, ".jsonl.zst") {
		return "", clierr.UsageError(
			"%q is a single audit log file, which cannot be verified alone: pass its node's directory", path,
		)
	}
	sum := sha256.New()
	sum.Write(prefix)
	_, err = io.Copy(sum, f)
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}

// verifyDirs verifies the audit logs in dirs against the checkpoints in checkpointFiles, looks for the records of
// v.Reports, and stores the outcome in v.Result. Faults in the logs are not an error here; finish makes them one.
func (v *verifyView) verifyDirs(ctx context.Context, dirs, checkpointFiles []string) error {
	o := verify.Options{Now: time.Now()}
	for _, path := range checkpointFiles {
		all, err := readCheckpointFile(path)
		if err != nil {
			return clierr.UsageError(
				"--checkpoint %q: %w; expected the output of meridian audit checkpoint, as text or JSON", path, err)
		}
		o.Checkpoints = append(o.Checkpoints, all...)
	}
	for _, r := range v.Reports {
		o.Reports = append(o.Reports, r.Digest)
	}
	result, err := verify.Dirs(ctx, dirs, o)
	switch {
	case errors.Is(err, verify.ErrNoAuditLog):
		return clierr.UsageError(
			"%w; a node keeps its audit log in the audit subdirectory of its data directory, or in audit.dir", err)
	case errors.Is(err, verify.ErrDuplicateChain):
		return clierr.UsageError("%w; verify one copy at a time", err)
	case errors.Is(err, verify.ErrMixedKeys):
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf("%w: they come from two regions, or one is forged", err))
	case err != nil:
		return err
	}
	v.Result = *result
	return nil
}

// searchRegion asks the region for the records of v.Reports and prints the result. It is used when no directory is
// given.
func (v *verifyView) searchRegion(ctx context.Context, s *cli.Session, _ []string) error {
	for _, r := range v.Reports {
		lines, unreachable, err := findReportRecords(ctx, s, r.Digest)
		if err != nil {
			return err
		}
		v.UnreachableNodes = append(v.UnreachableNodes, unreachable...)
		for _, l := range lines {
			at, err := time.Parse(auditlog.TimeLayout, l.Time)
			if err != nil {
				return fmt.Errorf("cannot parse the response: %w", err)
			}
			v.Records = append(v.Records, verify.ReportRecord{Digest: r.Digest, RecordID: l.Line, Time: at, Who: l.Who})
		}
	}
	v.UnreachableNodes = slices.Compact(slices.Sorted(slices.Values(v.UnreachableNodes)))
	if len(v.Records) < len(v.Reports) {
		warnOfOtherRegions(ctx, s)
	}
	return v.finish(s.Printer)
}

// isTrusted reports whether a record counts as evidence for a report. If the auditor gave a checkpoint, a record that
// it does not prove is not trusted, because an attacker could have appended it.
func (v *verifyView) isTrusted(r verify.ReportRecord) bool { return r.Proved || !v.Checkpoint }

// finish decides which reports are recorded and prints the result. It returns an error if the log fails verification or
// a report has no trusted record.
func (v *verifyView) finish(p *cliout.Printer) error {
	var unrecorded []string
	for i, r := range v.Reports {
		v.Reports[i].Recorded = slices.ContainsFunc(v.Records, func(record verify.ReportRecord) bool {
			return record.Digest == r.Digest && v.isTrusted(record)
		})
		if !v.Reports[i].Recorded {
			unrecorded = append(unrecorded, cliout.Printable(r.File))
		}
	}
	if err := p.Value(v, func(w io.Writer) { v.write(p, w) }); err != nil {
		return err
	}
	switch reports := strings.Join(unrecorded, ", "); {
	case v.Faults > 0:
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"the audit log failed verification: %s", cliout.FormatCount(uint64(v.Faults), "fault", "faults"),
		))
	case reports != "" && len(v.UnreachableNodes) > 0:
		return clierr.Fail(clierr.ExitUnavailable, fmt.Errorf(
			"no record of %s was found, but there is %s", reports, kms.UnreachableText(v.UnreachableNodes),
		))
	case reports != "" && slices.ContainsFunc(v.Records, func(r verify.ReportRecord) bool { return !v.isTrusted(r) }):
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"no record of %s is proved: take a checkpoint after the report was recorded, "+
				"and copy the directories again", reports,
		))
	case reports != "":
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"this audit log has no record of %s: the file was modified, recorded elsewhere, or never recorded", reports,
		))
	}
	return nil
}
