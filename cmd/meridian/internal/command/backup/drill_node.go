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

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/base/disk"
	"meridian/cluster/base/wait"
	"meridian/cluster/membership/authority"
	"meridian/cluster/node"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/target"
	"meridian/store"
	"meridian/store/storepb"
)

const (
	scratchID     = "drill"
	scratchPrefix = "meridian-drill-"
	loopback      = "127.0.0.1:0"
)

// scratchNode is the temporary node of a drill, running in this process. The root key and the access key stay in
// memory, so a killed drill does not leave them on disk.
type scratchNode struct {
	node     *node.Node
	session  *cli.Session
	cleanups []func() error
}

// remove stops the node and deletes its files, by running the cleanups in reverse order.
func (s *scratchNode) remove() (err error) {
	for _, cleanup := range slices.Backward(s.cleanups) {
		if cleanupErr := cleanup(); !errors.Is(cleanupErr, net.ErrClosed) {
			err = errors.Join(err, cleanupErr)
		}
	}
	return err
}

// start restores the backup in a new directory under parentDir, opens the node and waits until it serves. The caller
// must call remove, even after an error.
func (s *scratchNode) start(ctx context.Context, o *offlineBackup, parentDir string) error {
	dir, err := s.makeTempDir(parentDir)
	if err != nil {
		return err
	}
	cfg, err := s.configure(o, dir)
	if err == nil {
		err = restoreScratchData(ctx, o, cfg)
	}
	if err == nil {
		s.node, err = node.Open(ctx, cfg)
	}
	if err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, s.node.Abort)
	if err := s.serveAPI(o); err != nil {
		return err
	}
	if err := s.waitUntilReady(ctx); err != nil {
		return err
	}
	return s.endPair(ctx)
}

// endPair takes the scratch node out of the backup's pair, if it has one, and waits until the node owns every key. A
// restored region of a pair could not enable a paired key. The partner is not contacted.
func (s *scratchNode) endPair(ctx context.Context) error {
	for {
		var pair *storepb.Pair
		err := s.node.Read(ctx, func(v *store.View) (err error) {
			pair, err = v.Pair()
			return err
		})
		command := new(storepb.Command)
		switch {
		case err != nil:
			return err
		case pair.Exists():
			change := &storepb.ChangePair{State: storepb.Pair_ENDED, Partner: pair.Partner}
			command.Body = &storepb.Command_ChangePair{ChangePair: change}
		case pair.GetConvertFrom() != nil:
			command.Body = &storepb.Command_ConvertPair{ConvertPair: new(storepb.ConvertPair)}
		default:
			return nil
		}
		result, err := s.node.Propose(ctx, command)
		if err == nil && result.Code != storepb.Code_OK {
			err = fmt.Errorf("the command was rejected: %s %s", result.Code, result.Rejection)
		}
		if err != nil {
			return fmt.Errorf("unpairing the temporary node: %w", err)
		}
	}
}

// makeTempDir creates and locks the drill's directory. It first removes the directories of killed drills, which it
// recognizes by their being unlocked.
func (s *scratchNode) makeTempDir(parentDir string) (string, error) {
	others, _ := fs.Glob(os.DirFS(parentDir), scratchPrefix+"*/node.key") // the pattern is right
	for _, name := range others {
		f, err := disk.LockDir(filepath.Join(parentDir, filepath.Dir(name)))
		if err != nil { // the directory is in use, or belongs to another user
			continue
		}
		if err := cmp.Or(os.RemoveAll(f.Name()), f.Close()); err != nil && !errors.Is(err, fs.ErrPermission) {
			return "", err
		}
	}
	dir, err := os.MkdirTemp(parentDir, scratchPrefix)
	if err != nil {
		return "", err
	}
	f, err := disk.LockDir(dir)
	if err != nil {
		return "", errors.Join(fmt.Errorf("%s: %w", dir, err), os.RemoveAll(dir))
	}
	s.cleanups = append(s.cleanups, f.Close, func() error { return os.RemoveAll(dir) })
	return dir, nil
}

// listen opens a listener on a free loopback port. remove closes it.
func (s *scratchNode) listen() (net.Listener, error) {
	l, err := net.Listen("tcp", loopback)
	if err == nil {
		s.cleanups = append(s.cleanups, l.Close)
	}
	return l, err
}

// configure returns the scratch node's configuration, and opens its cluster listener.
func (s *scratchNode) configure(o *offlineBackup, dir string) (node.Config, error) {
	cfg := node.Config{
		NodeID:  scratchID,
		Region:  o.checked.Region,
		Account: o.checked.Account,
		DataDir: filepath.Join(dir, "data"),
		Seal:    o.file.RootKey.Provider,
		Logger:  slog.New(slog.DiscardHandler),
		Disk:    node.Disk{MinFree: 1, Reserve: -1},
		Exit:    func(error) {}, // after a fatal error the node rejects calls with the reason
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

// restoreScratchData writes the scratch node's private key and restores the backup into its data directory.
func restoreScratchData(ctx context.Context, o *offlineBackup, cfg node.Config) error {
	key, text, err := authority.NewKey()
	if err != nil {
		return err
	}
	plan, err := node.PlanDrill(cfg, o.checked, key.Public())
	if err := cmp.Or(err, os.WriteFile(cfg.Transport.KeyFile, text, 0o600), o.file.Rewind()); err != nil {
		return err
	}
	return plan.Do(ctx, o.file.File)
}

// serveAPI serves the node's API on loopback with a random root access key, and opens s.session to it.
func (s *scratchNode) serveAPI(o *offlineBackup) error {
	key := access.RootKey{ID: scratchID, Secret: []byte(rand.Text() + rand.Text())}
	identities, errKey := access.NewRoot(o.checked.Account, key)
	l, err := s.listen()
	if err := cmp.Or(errKey, err); err != nil {
		return err
	}
	apiServer, err := api.New(api.Config{
		Backend:    s.node,
		RegionID:   o.checked.Region,
		Account:    o.checked.Account,
		NodeID:     scratchID,
		Identities: identities,
	})
	if err != nil {
		return err
	}
	server := apiServer.HTTPServer()
	go server.Serve(l) // if it ends early, calls fail
	s.cleanups = append(s.cleanups, func() error {
		defer apiServer.Close()
		return server.Close()
	})
	s.session, err = (&cli.Session{Printer: o.Printer}).WithTarget(&target.Target{Config: client.Config{
		Endpoints: []string{"http://" + l.Addr().String()}, AccessKeyID: key.ID, Secret: key.Secret,
	}})
	return err
}

// waitUntilReady waits up to a minute until the node can decrypt. It gives up at once if the node has stopped.
func (s *scratchNode) waitUntilReady(ctx context.Context) error {
	for deadline := time.Now().Add(time.Minute); ; {
		err := s.node.Ready(ctx)
		if err == nil {
			return nil
		}
		giveUp := errors.Is(err, node.ErrStopped) || time.Now().After(deadline)
		if giveUp || wait.Sleep(ctx, 20*time.Millisecond, nil) != nil {
			return fmt.Errorf("the temporary node is not serving: %w", err)
		}
	}
}
