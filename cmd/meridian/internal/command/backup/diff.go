package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store"
)

type diffView struct {
	Backup      backup.Origin       `json:"backup"`
	Region      backup.Origin       `json:"region"`
	Differences []backup.Difference `json:"differences"`
}

func newDiffCommand() *cobra.Command {
	var v cli.Verb
	c := &cobra.Command{
		Use:   "diff FILE",
		Short: "Compare a backup with the region as it is now",
		Long: `Lists everything that a restore of the backup would change: keys with their versions, settings,
tags and policies; aliases; users with their limits, access keys and policies; trusted regions,
transport keys and CAs. It needs no root key. Differences are no failure: the exit code is 0.`,
		Example: "  meridian backup diff hz.backup",
		Args:    cobra.ExactArgs(1),
		RunE: v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
			view, err := diff(ctx, s, args[0])
			if err != nil {
				return err
			}
			return view.show(s.Printer)
		}),
	}
	v.AddTo(c)
	return c
}

func diff(ctx context.Context, s *cli.Session, path string) (view diffView, err error) {
	stream, err := fromRegion(ctx, s)
	if err != nil {
		return view, err
	}
	defer stream.Close()
	name, file, err := cli.OpenFile(path)
	if err != nil {
		return view, err
	}
	defer file.Close()
	then := side{explain: func(err error) error { return cli.BackupError(name, err) }}
	now := side{explain: streamError}
	if err := cmp.Or(then.open(ctx, file), now.open(ctx, stream)); err != nil {
		return view, err
	}
	if err := backup.SameCluster(then.Origin, now.Origin); err != nil {
		return view, then.explain(err)
	}
	if stale := viewOf("", &now.Manifest, 0).stale(); stale != "" {
		fmt.Fprintln(s.Err, "!", stale)
	}
	view.Backup = then.Origin
	view.Region = now.Origin
	view.Differences, err = backup.Diff(&then, &now)
	return view, err
}

// side is a backup whose errors say which one it is.
type side struct {
	*backup.Reader
	explain func(error) error
}

func (s *side) open(ctx context.Context, from io.Reader) (err error) {
	s.Reader, err = backup.NewReader(ctx, from)
	return s.explain(err)
}

func (s *side) Next() (store.Record, error) {
	r, err := s.Reader.Next()
	if err != nil {
		err = s.explain(err)
	}
	return r, err
}

func (v diffView) show(p *cli.Printer) error {
	if len(v.Differences) == 0 && p.Human() && !p.Quiet {
		_, err := fmt.Fprintf(p.Out, "the backup of %s has the same keys, aliases, users, policies, trust and CAs as %s\n", cli.Moment(v.Backup.Time), v.Region.Region)
		return err
	}
	return cli.Rows(p, v, v.Differences, []string{"NAME", "KIND", "BACKUP", "REGION"}, func(d backup.Difference) []string {
		return []string{cli.Printable(d.Name), d.Kind, cli.Printable(cmp.Or(d.Backup, "missing")), cli.Printable(cmp.Or(d.Region, "missing"))}
	})
}
