package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"meridian/cluster/api/conns"
	"meridian/cluster/api/protocol"
	"meridian/cluster/share"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
)

// opsNode is the part of a node that is reported about. *cluster.Node is one.
type opsNode interface {
	Ready(ctx context.Context) error
	Status() protocol.NodeStatus
	Members(ctx context.Context) ([]protocol.MemberStatus, error)
}

// opsServer answers health, readiness, metrics and status. It starts before the
// node does and ends after it.
type opsServer struct {
	node     atomic.Pointer[opsNode]                            // nil: not open yet
	reported atomic.Pointer[opsNode]                            // the same, from when it can tell its status
	before   atomic.Pointer[protocol.NodeStatus]                // what is told of the node until then
	rootUse  atomic.Pointer[func(context.Context) *cli.RootUse] // nil: the API is not open yet
	stopping atomic.Bool
	servers  []*http.Server
}

const (
	readyTimeout   = 3 * time.Second
	membersTimeout = 2 * time.Second
)

// startOps serves listen.ops, and Go's profiles on listen.pprof's socket.
func startOps(cfg config.Listen, metrics *prometheus.Registry, log *slog.Logger) (*opsServer, error) {
	o := &opsServer{}
	if cfg.Ops.Address != "" {
		l, err := bindTCP("listen.ops.address", cfg.Ops.Address)
		if err != nil {
			return nil, err
		}
		guard := conns.NewGuard(opsConnections, opsConnections, &share.Pool{Size: opsMemory}, log.With("listener", "ops"))
		o.start(guard.Listener(l, nil), counted(o.handler(metrics)), log)
	}
	if socket := cfg.Pprof.Socket; socket != "" {
		if err := removeSocket(socket); err != nil {
			o.Close()
			return nil, fmt.Errorf("listen.pprof: %w", err)
		}
		l, err := net.Listen("unix", socket)
		if err != nil {
			o.Close()
			return nil, fmt.Errorf("listen.pprof: %w", err)
		}
		o.start(l, pprofHandler(), log)
	}
	return o, nil
}

// removeSocket removes the socket of an earlier process, and nothing else.
func removeSocket(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != os.ModeSocket:
		return fmt.Errorf("%s is there and is no socket", path)
	}
	return os.Remove(path)
}

// counted refuses requests on connections that are too many.
func counted(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := conns.Of(r)
		defer c.End(opsHeadBytes, false)
		if _, err := c.Begin(r); err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusTooManyRequests)
			return
		}
		h.ServeHTTP(w, r)
	})
}

func (o *opsServer) start(l net.Listener, h http.Handler, log *slog.Logger) {
	s := &http.Server{
		Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second, IdleTimeout: 60 * time.Second,
		MaxHeaderBytes: opsHeadBytes, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	o.servers = append(o.servers, conns.Watch(s))
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("Health and metrics are no longer served.", "event", "ops_failed", "error", err.Error())
		}
	}()
}

// Close ends all its listeners.
func (o *opsServer) Close() {
	for _, s := range o.servers {
		_ = s.Close() // the process ends: nobody is left to tell
	}
}

// report makes a node, open or not, the one whose status is told.
func (o *opsServer) report(n opsNode) { o.reported.Store(&n) }

// serve takes a node that is open.
func (o *opsServer) serve(n opsNode) {
	o.report(n)
	o.node.Store(&n)
}

// describe sets what is told of the node until it is open.
func (o *opsServer) describe(s protocol.NodeStatus) { o.before.Store(&s) }

// phase takes what the node does before it is open.
func (o *opsServer) phase(phase string) {
	s := protocol.NodeStatus{}
	if known := o.before.Load(); known != nil {
		s = *known
	}
	s.Phase = phase
	o.describe(s)
}

// draining makes the node not ready for good.
func (o *opsServer) draining() { o.stopping.Store(true) }

var (
	errStarting = errors.New("starting: the API is not open yet")
	errStopping = errors.New("stopping")
)

// notReady says why the node should get no requests; nil: it can decrypt now.
func (o *opsServer) notReady(ctx context.Context) error {
	if o.stopping.Load() {
		return errStopping
	}
	n := o.node.Load()
	if n == nil {
		if s := o.before.Load(); s != nil && s.Phase != "" {
			return errors.New(s.Phase)
		}
		return errStarting
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return (*n).Ready(ctx)
}

func (o *opsServer) handler(metrics *prometheus.Registry) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", o.health)
	mux.HandleFunc("GET /readyz", o.ready)
	mux.HandleFunc("GET /status", o.status)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(protocol.HeaderListener, protocol.ListenerOps)
		http.Error(w, cli.OpsElsewhere, http.StatusNotFound)
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{Registry: metrics}))
	return mux
}

// health answers whether the process is worth keeping.
func (o *opsServer) health(w http.ResponseWriter, _ *http.Request) {
	if n := o.node.Load(); n != nil {
		if s := (*n).Status(); !s.Healthy {
			http.Error(w, "not healthy: "+s.Fault, http.StatusServiceUnavailable)
			return
		}
	}
	writeText(w, "healthy\n")
}

// ready answers whether the node can decrypt now.
func (o *opsServer) ready(w http.ResponseWriter, r *http.Request) {
	if err := o.notReady(r.Context()); err != nil {
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeText(w, "ready\n")
}

func writeText(w http.ResponseWriter, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte(text)) // a caller that is gone needs no answer
}

// status answers what is known about the node and, through it, about its
// region. Readiness may take a while to fail, so the members are asked meanwhile.
func (o *opsServer) status(w http.ResponseWriter, r *http.Request) {
	answer := cli.OpsStatus{Version: cli.Version(), Status: o.before.Load(), Members: []protocol.MemberStatus{}}
	var wg sync.WaitGroup
	if n := o.reported.Load(); n != nil {
		status := (*n).Status()
		answer.Status = &status
		wg.Go(func() { askMembers(r.Context(), &answer, *n) })
	}
	if ask := o.rootUse.Load(); ask != nil {
		wg.Go(func() { answer.Root = (*ask)(r.Context()) })
	}
	notReady := o.notReady(r.Context())
	wg.Wait()
	answer.Ready = notReady == nil
	if notReady != nil {
		answer.NotReady = notReady.Error()
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(answer) // a caller that is gone needs no answer
}

func askMembers(ctx context.Context, o *cli.OpsStatus, n opsNode) {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	members, err := n.Members(ctx)
	if err != nil {
		o.Error = err.Error()
	}
	o.Members = append(o.Members, members...)
}

// pprofHandler serves Go's profiles.
func pprofHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
