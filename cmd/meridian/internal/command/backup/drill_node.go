package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/authority"
	"meridian/cluster/disk"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/internal/cli"
)

const (
	scratchID     = "drill"
	scratchPrefix = "meridian-drill-"
	loopback      = "127.0.0.1:0"
)

// scratchNode runs within this process. Root key and access key stay in memory, so a drill that is killed leaves no secret.
type scratchNode struct {
	node    *cluster.Node
	session *cli.Session
	undo    []func() error
}

func (s *scratchNode) remove() (err error) {
	for _, undo := range slices.Backward(s.undo) {
		if failed := undo(); !errors.Is(failed, net.ErrClosed) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

func (s *scratchNode) start(ctx context.Context, o *offline, within string) error {
	dir, err := s.makeFolder(within)
	if err != nil {
		return err
	}
	cfg, err := s.configure(o, dir)
	if err == nil {
		err = restore(ctx, o, cfg)
	}
	if err == nil {
		s.node, err = cluster.Open(ctx, cfg)
	}
	if err != nil {
		return err
	}
	s.undo = append(s.undo, s.node.Abort)
	if err := s.serve(o); err != nil {
		return err
	}
	return s.awaitReady(ctx)
}

// makeFolder also removes those of drills that were killed.
func (s *scratchNode) makeFolder(within string) (string, error) {
	others, _ := fs.Glob(os.DirFS(within), scratchPrefix+"*/node.key") // the pattern is right
	for _, name := range others {
		if f, err := os.Open(filepath.Join(within, filepath.Dir(name))); err == nil { // else it is another user's
			if disk.TryLock(f) {
				err = os.RemoveAll(f.Name())
			}
			if err := cmp.Or(err, f.Close()); err != nil && !errors.Is(err, fs.ErrPermission) {
				return "", err
			}
		}
	}
	dir, err := os.MkdirTemp(within, scratchPrefix)
	if err != nil {
		return "", err
	}
	f, err := os.Open(dir)
	s.undo = append(s.undo, f.Close, func() error { return os.RemoveAll(dir) })
	if err == nil && !disk.TryLock(f) {
		err = fmt.Errorf("another process has %s", dir)
	}
	return dir, err
}

func (s *scratchNode) listen() (net.Listener, error) {
	l, err := net.Listen("tcp", loopback)
	if err == nil {
		s.undo = append(s.undo, l.Close)
	}
	return l, err
}

func (s *scratchNode) configure(o *offline, dir string) (cluster.Config, error) {
	cfg := cluster.Config{
		NodeID: scratchID, Region: o.checked.Region, Account: o.checked.Account, DataDir: filepath.Join(dir, "data"),
		Seal: o.file.RootKey.Provider, Logger: slog.New(slog.DiscardHandler), Disk: cluster.Disk{MinFree: 1, Reserve: -1},
		Exit: func(error) {}, // the node refuses from then on, and says why
	}
	l, err := s.listen()
	if err != nil {
		return cfg, err
	}
	t := &cfg.Transport
	t.Address = l.Addr().String()
	t.Listen = func(_, _ string) (net.Listener, error) { return l, nil }
	t.CertFile = filepath.Join(dir, "node.crt")
	t.KeyFile = filepath.Join(dir, "node.key")
	t.CAFile = filepath.Join(dir, "nodes.crt")
	return cfg, nil
}

func restore(ctx context.Context, o *offline, cfg cluster.Config) error {
	key, text, err := authority.NewKey()
	if err != nil {
		return err
	}
	plan, err := cluster.PlanDrill(cfg, o.checked, key.Public())
	if err := cmp.Or(err, os.WriteFile(cfg.Transport.KeyFile, text, 0o600), o.file.Rewind()); err != nil {
		return err
	}
	return plan.Do(ctx, o.file.File)
}

func (s *scratchNode) serve(o *offline) error {
	key := access.Key{ID: scratchID, Secret: []byte(rand.Text() + rand.Text())}
	identities, errKey := access.NewRoot(o.checked.Account, key)
	l, err := s.listen()
	if err := cmp.Or(errKey, err); err != nil {
		return err
	}
	face, err := api.New(api.Config{Backend: s.node, RegionID: o.checked.Region, Account: o.checked.Account, NodeID: scratchID, Identities: identities})
	if err != nil {
		return err
	}
	server := face.HTTPServer()
	go server.Serve(l) // if it ends early, calls fail
	s.undo = append(s.undo, func() error { defer face.Close(); return server.Close() })
	s.session, err = (&cli.Session{Printer: o.Printer}).With(&cli.Target{Config: client.Config{
		Endpoints: []string{"http://" + l.Addr().String()}, AccessKeyID: key.ID, Secret: key.Secret,
	}})
	return err
}

func (s *scratchNode) awaitReady(ctx context.Context) error {
	for end := time.Now().Add(time.Minute); ; {
		err := s.node.Ready(ctx)
		if err == nil {
			return nil
		}
		if errors.Is(err, cluster.ErrStopped) || time.Now().After(end) || wait.Sleep(ctx, 20*time.Millisecond, nil) != nil {
			return fmt.Errorf("the scratch node does not serve: %w", err)
		}
	}
}
