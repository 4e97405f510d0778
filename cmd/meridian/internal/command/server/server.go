package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/audit"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/store"
)

// NewCommand is `meridian server`.
func NewCommand() *cobra.Command {
	var flags cli.ConfigFlags
	var restored bool
	c := &cobra.Command{
		Use:   "server [--config FILE]",
		Short: "Run one node of a region",
		Long: `Runs one node of a region until SIGTERM or SIGINT, which stop it cleanly. SIGHUP
reads certificates, secrets, the root key and parts of the configuration again.
Without --config it is the node that init or join has made on this host.

Health, metrics and status are on listen.ops: /healthz, /readyz (true only while
the node can decrypt), /metrics, /status.

A node takes part once the others have let it in. One whose disk has gone back to an
earlier state waits for a leader or for all voters; --restored goes on with a majority.

Under systemd it tells what it waits for (systemctl status), and ends with exit code 78
when another start would end the same way.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && flags.File == "" {
				return fmt.Errorf("the configuration is named by a flag: meridian server --config %s", args[0])
			}
			return cli.NoArgs(c, args)
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if flags.File == "" {
				var err error
				flags.File, err = cli.HostConfig()
				if errors.Is(err, fs.ErrNotExist) {
					return cli.UsageError("which configuration? meridian server --config FILE")
				} else if err != nil {
					return err
				}
			}
			return loadAndRun(c.Context(), &flags, restored, c.ErrOrStderr())
		},
	}
	flags.AddTo(c)
	c.Flags().BoolVar(&restored, "restored", false, "go on with an old disk without the voters that are away; what only they have is lost")
	return c
}

// Run is `meridian server --config FILE` within another verb, until ctx ends.
func Run(ctx context.Context, file string, log io.Writer) error {
	flags := &cli.ConfigFlags{File: file}
	if cli.IsTerminal(log) { // what that verb prints must not scroll away
		flags.Set = []string{"log.level=warn"}
	}
	return loadAndRun(ctx, flags, false, log)
}

func loadAndRun(ctx context.Context, flags *cli.ConfigFlags, restored bool, log io.Writer) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP) // before anything else: it would end the process
	defer signal.Stop(hangup)
	l, err := flags.Load()
	if err != nil {
		return refuseConfiguration(err)
	}
	ctx, stop := cli.Interruptible(ctx)
	defer stop()
	return runServer(ctx, l, flags, restored, hangup, log)
}

// server is one running node with its listeners.
type server struct {
	cfg       *config.Config
	reloading sync.Mutex // guards what reload changes in cfg
	restored  bool       // --restored
	log       *slog.Logger
	// flushLog waits a moment until the log is written; no line comes after it.
	flushLog func()
	level    *slog.LevelVar
	metrics  *prometheus.Registry
	ops      *opsServer

	supervisor supervisor
	serving    atomic.Bool      // the API is
	hangup     <-chan os.Signal // SIGHUP

	node           *cluster.Node
	audit          *audit.Recorder // nil: off
	identities     *access.Identities
	rootKeysDigest atomic.Pointer[[]byte]
	api            *api.Server
	certificate    *certificate // nil without a TLS listener
	bound          bound
	listeners      []*listener
}

// runServer runs a node until ctx ends, then stops it in order. It writes its
// log to w, why it failed too: then the error that it returns has no text.
func runServer(ctx context.Context, l *config.Loaded, flags *cli.ConfigFlags, restored bool, hangup <-chan os.Signal, w io.Writer) error {
	s := &server{cfg: &l.Config, restored: restored, level: new(slog.LevelVar), metrics: newRegistry(), hangup: hangup}
	s.level.Set(logLevel(s.cfg.Log.Level))
	queue := newLogQueue(w)
	defer queue.Close()
	s.flushLog = queue.Close
	signal.Ignore(syscall.SIGPIPE) // a reader of the log that goes away ends nothing
	s.log = newLogger(queue, s.cfg.Log.Format, s.level, "region", s.cfg.Region.ID, "node", s.cfg.Node.ID)
	s.supervisor.log = s.log
	s.log.Info("The server starts.", "event", "server_starting", "version", cli.Version(), "build", cli.ThisBuild(), "pid", os.Getpid())

	err := checkCertificates(l)
	if err == nil {
		err = s.run(ctx, flags)
	}
	if err != nil && ctx.Err() == nil {
		s.supervisor.failed(err)
		if cli.IsTerminal(w) {
			return err // whoever sits there gets the line that every verb ends with
		}
		s.log.Error("The server failed.", "event", "server_failed", "error", joinLines(err))
		return cli.Fail(exitOfServer(err), nil)
	}
	s.log.Info("The server has stopped.", "event", "server_stopped")
	return nil
}

func (s *server) run(ctx context.Context, flags *cli.ConfigFlags) (err error) {
	s.prepareProcess()
	ctx = s.watchParent(ctx)

	// Everything that the configuration can have wrong comes before the node,
	// which may wait long for the others.
	s.ops, err = startOps(s.cfg.Listen, s.metrics, s.log)
	if err != nil {
		return err
	}
	defer s.ops.Close()
	s.ops.describe(s.formingStatus())
	defer s.announcing(ctx)()
	defer s.bound.Close()
	if err := s.bind(); err != nil {
		return err
	}
	if err := s.readRootKey(); err != nil {
		return misconfigured{err}
	}

	sealed, err := openSeal(s.cfg.Seal, s.log)
	if err != nil {
		return misconfigured{err}
	}
	defer sealed.Close()

	s.audit = s.newRecorder()
	defer s.closeTrail()
	s.node, err = cluster.Open(ctx, s.clusterConfig(sealed))
	if err != nil {
		return fmt.Errorf("node %s: %w", s.cfg.Node.ID, err)
	}
	s.ops.rootUse.Store(new(func(ctx context.Context) *cli.RootUse { return rootUse(ctx, s.node.Recall, s.identities.IDs()) }))
	s.ops.serve(s.node)
	defer func() { err = errors.Join(err, s.stop()) }()

	if err := s.openAPI(); err != nil {
		return err
	}
	return s.serve(ctx, flags)
}

// serve answers until ctx ends or a listener fails.
func (s *server) serve(ctx context.Context, flags *cli.ConfigFlags) error {
	ctx, cancel := context.WithCancel(ctx)
	background := new(sync.WaitGroup)
	defer background.Wait()
	defer cancel()

	failed := make(chan error, len(s.listeners))
	for _, l := range s.listeners {
		background.Go(func() { failed <- l.serve() })
		s.log.Info("The API is served.", "event", "listening", "listener", l.name, "address", l.Addr().String())
	}
	s.serving.Store(true)
	if s.certificate != nil {
		background.Go(func() {
			if err := s.certificate.Watch(ctx); err != nil {
				s.log.Warn("Changes of certificates go unseen; SIGHUP reloads too.", "event", "certificate_watch_failed", "error", err.Error())
			}
		})
	}
	for {
		select {
		case <-ctx.Done():
			s.log.Info("The server stops.", "event", "server_stopping")
			s.drain()
			return nil
		case err := <-failed:
			if err != nil {
				s.drain()
				return err
			}
		case <-s.hangup:
			s.reload(flags)
		}
	}
}

// drain stops taking requests and lets those that run end.
func (s *server) drain() {
	s.ops.draining()
	s.supervisor.stopping()
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.Shutdown.Grace)
	defer cancel()
	s.api.Drain()
	group := new(sync.WaitGroup)
	for _, l := range s.listeners {
		group.Go(func() {
			if err := l.Shutdown(ctx); err != nil {
				s.log.Warn("Requests were cut off.", "event", "drain_incomplete", "listener", l.name, "error", err.Error())
			}
		})
	}
	group.Wait()
}

// stop hands the node over and closes it, once nothing uses it: a leader that
// hands over while its own clients still write makes all writes wait longer.
func (s *server) stop() error {
	s.ops.draining()
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.Shutdown.Grace)
	defer cancel()
	mayGoBack := s.node.Status().FeatureLevel == store.FirstFeatureLevel
	s.audit.Publish(ctx)
	err := s.node.Shutdown(ctx)
	switch {
	case s.api == nil:
	case mayGoBack:
		s.api.CloseForOlder()
	default:
		s.api.Close()
	}
	return err
}
