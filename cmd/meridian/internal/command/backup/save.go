package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store"
)

func newSaveCommand() *cobra.Command {
	var v cli.Verb
	c := &cobra.Command{
		Use:   "save FILE",
		Short: "Write a backup of the region, from any node",
		Long: `The backup has all that any node has answered before. Without a leader it is what the node
has, and says how old that may be. FILE appears once it is whole, and replaces nothing but an
earlier backup of the same region; - is stdout.`,
		Example: "  meridian backup save hz.backup\n  meridian backup save - | zstd -o hz.backup.zst",
		Args:    cobra.ExactArgs(1),
		RunE:    v.Run(save),
	}
	v.AddTo(c)
	return c
}

func save(ctx context.Context, s *cli.Session, args []string) (err error) {
	var view backupView
	switch path := args[0]; {
	case path != "-" && !s.Explain:
		view, err = saveFile(ctx, s, path)
	case cli.IsTerminal(s.Out) && !s.Explain:
		return cli.UsageError("a backup is not for a terminal: name a file, or a command behind |")
	default:
		view, err = download(ctx, s, "stdout", s.Out, func(backup.Origin) error { return nil })
		s.Out = s.Err
	}
	if err != nil {
		return err
	}
	if stale := view.stale(); stale != "" {
		fmt.Fprintln(s.Err, "!", stale)
	}
	return s.Value(view, func(w io.Writer) {
		if !s.Quiet {
			fmt.Fprintln(w, view.line("is saved"))
		}
	})
}

func saveFile(ctx context.Context, s *cli.Session, path string) (view backupView, err error) {
	p, err := backup.Begin(path)
	if err != nil {
		return view, err
	}
	defer func() { err = cmp.Or(err, p.Close()) }()
	view, err = download(ctx, s, path, p, func(o backup.Origin) error { return backup.Replaceable(path, o) })
	if err == nil {
		err = p.Commit(path)
	}
	if err != nil {
		err = cli.FailAfter(err, "nothing was saved: ")
	}
	return view, err
}

// download checks what it writes, as far as that goes without the root key.
func download(ctx context.Context, s *cli.Session, name string, to io.Writer, wanted func(backup.Origin) error) (backupView, error) {
	stream, err := fromRegion(ctx, s)
	if err != nil {
		return backupView{}, err
	}
	defer stream.Close()
	r, err := backup.NewReader(ctx, io.TeeReader(stream, to))
	if err == nil {
		err = wanted(r.Origin)
	}
	if err == nil {
		err = r.Each(func(store.Record) error { return nil })
	}
	if err != nil {
		return backupView{}, streamError(err)
	}
	return viewOf(name, &r.Manifest, r.Bytes()), nil
}

// fromRegion takes a backup that may be stale only when no endpoint has a better one.
func fromRegion(ctx context.Context, s *cli.Session) (io.ReadCloser, error) {
	stream, err := s.Download(ctx, protocol.ActionSaveBackup, nil)
	if err != nil && cli.ExitOf(err) == cli.ExitUnavailable {
		return s.Download(ctx, protocol.ActionSaveBackup, map[string]string{"AllowStale": "true"})
	}
	if answer, ok := errors.AsType[*client.Error](err); ok && answer.Code == protocol.CodeInvalidActionNotFound {
		err = fmt.Errorf("%s runs a build that makes no backups: upgrade one node of the region, and ask that", s.Client.Endpoint())
	}
	return stream, err
}

func streamError(err error) error {
	if errors.Is(err, client.ErrBrokenOff) {
		return cli.Fail(cli.ExitUnavailable, fmt.Errorf("%w: its log may say why; try again, or at another node", err))
	}
	return cli.BackupError("what the node has sent", err)
}
