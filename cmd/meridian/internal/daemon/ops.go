package daemon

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
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/healthcheck"
)

// opsNode is the part of *node.Node that the ops endpoints use.
type opsNode interface {
	Ready(ctx context.Context) error
	Status() protocol.NodeStatus
	Members(ctx context.Context) ([]protocol.MemberStatus, error)
}

// opsServer serves /healthz, /readyz, /readyz/pair, /readyz/failback, /metrics and /status. It starts before the node
// opens and stops after the node has closed.
type opsServer struct {
	node          atomic.Pointer[opsNode]                                      // nil until the node is open
	statusNode    atomic.Pointer[opsNode]                                      // set earlier, once the node has a status
	startupStatus atomic.Pointer[protocol.NodeStatus]                          // reported until statusNode is set
	rootUse       atomic.Pointer[func(context.Context) *protocol.RootKeyUsage] // nil until the node is open
	checkPair     atomic.Pointer[func(context.Context) error]                  // nil until the node is open
	checkFailback atomic.Pointer[func(context.Context) error]                  // nil until the API has started
	lastPairCheck atomic.Pointer[time.Time]                                    // the start, until /readyz/pair is requested
	stopping      atomic.Bool
	servers       []*http.Server
}

const (
	readyTimeout   = 3 * time.Second
	membersTimeout = 2 * time.Second
)

// startOps starts serving the ops endpoints on listen.ops and Go's profiles on the listen.pprof socket, each if it is
// configured.
func startOps(cfg config.Listen, metrics *prometheus.Registry, log *slog.Logger) (*opsServer, error) {
	o := &opsServer{}
	o.lastPairCheck.Store(new(time.Now()))
	if cfg.Ops.Address != "" {
		l, err := bindTCP("listen.ops.address", cfg.Ops.Address)
		if err != nil {
			return nil, err
		}
		memory := &fairshare.Pool{Size: maxOpsMemory}
		guard := conns.NewGuard(maxOpsConnections, maxOpsConnections, memory, log.With("listener", "ops"))
		guard.OptionalHeader = true                    // only some balancers send it with their health checks
		proxies, _ := config.Prefixes(cfg.API.Proxies) // validated when the configuration was loaded
		o.start(guard.Listener(l, proxies), limitConnections(o.handler(metrics)), log)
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

// removeSocket removes a Unix socket that an earlier process left behind. Any other kind of file is an error.
func removeSocket(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != os.ModeSocket:
		return fmt.Errorf("%s exists and is not a socket", path)
	}
	return os.Remove(path)
}

// limitConnections wraps h so that requests on connections beyond the limit get status 429.
func limitConnections(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := conns.FromRequest(r)
		defer c.RequestRead(maxOpsHeaderBytes, false)
		if _, err := c.BeginRequest(r); err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusTooManyRequests)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// start serves h on l in a goroutine, until Close.
func (o *opsServer) start(l net.Listener, h http.Handler, log *slog.Logger) {
	s := &http.Server{
		Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second, IdleTimeout: 60 * time.Second,
		MaxHeaderBytes: maxOpsHeaderBytes, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	healthcheck.Adapt(s)
	o.servers = append(o.servers, conns.Instrument(s))
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("Health and metrics are no longer served.", "event", "ops_failed", "error", err.Error())
		}
	}()
}

// Close stops the ops and pprof listeners.
func (o *opsServer) Close() {
	for _, s := range o.servers {
		_ = s.Close() // the process is exiting
	}
}

// setStatusNode makes /status report on n, which need not be open yet.
func (o *opsServer) setStatusNode(n opsNode) { o.statusNode.Store(&n) }

// setOpenNode makes all endpoints report on n, which must be open.
func (o *opsServer) setOpenNode(n opsNode) {
	o.setStatusNode(n)
	o.node.Store(&n)
}

// setStartupStatus sets the status to report until the node can report its own.
func (o *opsServer) setStartupStatus(s protocol.NodeStatus) { o.startupStatus.Store(&s) }

// setPhase records which phase of its start the node is in. Until the node is open, the phase is also the reason that
// the readiness check gives.
func (o *opsServer) setPhase(phase string) {
	s := protocol.NodeStatus{}
	if known := o.startupStatus.Load(); known != nil {
		s = *known
	}
	s.Phase = phase
	o.setStartupStatus(s)
}

// setStopping makes the readiness check fail from now on.
func (o *opsServer) setStopping() { o.stopping.Store(true) }

var (
	errStarting = errors.New("starting: the API is not listening yet")
	errStopping = errors.New("stopping")
)

// checkReady returns nil if the node can decrypt now, or else the reason why it should get no requests.
func (o *opsServer) checkReady(ctx context.Context) error {
	if o.stopping.Load() {
		return errStopping
	}
	n := o.node.Load()
	if n == nil {
		if s := o.startupStatus.Load(); s != nil && s.Phase != "" {
			return errors.New(s.Phase)
		}
		return errStarting
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return (*n).Ready(ctx)
}

// checkReadyForPair is checkReady for a load balancer in front of both regions of a pair.
func (o *opsServer) checkReadyForPair(ctx context.Context) error {
	o.lastPairCheck.Store(new(time.Now()))
	return o.checkReadyAnd(ctx, o.checkPair.Load())
}

// checkReadyForFailback is checkReady for such a balancer if it uses the partner, and prefers this region.
func (o *opsServer) checkReadyForFailback(ctx context.Context) error {
	return o.checkReadyAnd(ctx, o.checkFailback.Load())
}

func (o *opsServer) checkReadyAnd(ctx context.Context, check *func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if err := o.checkReady(ctx); err != nil {
		return err
	}
	if check == nil {
		return errStarting
	}
	return (*check)(ctx)
}

func (o *opsServer) handler(metrics *prometheus.Registry) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", o.handleHealth)
	mux.HandleFunc("GET /readyz", readinessProbe(o.checkReady))
	mux.HandleFunc("GET /readyz/pair", readinessProbe(o.checkReadyForPair))
	mux.HandleFunc("GET /readyz/failback", readinessProbe(o.checkReadyForFailback))
	mux.HandleFunc("GET /status", o.handleStatus)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(protocol.HeaderListener, protocol.ListenerOps)
		http.Error(w, protocol.OpsNotFoundText, http.StatusNotFound)
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{Registry: metrics}))
	return mux
}

// handleHealth is the liveness probe. It fails only if the node is open and reports itself unhealthy.
func (o *opsServer) handleHealth(w http.ResponseWriter, _ *http.Request) {
	if n := o.node.Load(); n != nil {
		if s := (*n).Status(); !s.Healthy {
			http.Error(w, "not healthy: "+s.Fault, http.StatusServiceUnavailable)
			return
		}
	}
	writeText(w, "healthy\n")
}

// readinessProbe returns a handler that succeeds only while check does. With the query stopping=404, a stopping node
// returns that status, at which HAProxy sends no new connection, but lets calls finish.
func readinessProbe(check func(context.Context) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := check(r.Context()); err != nil {
			status := http.StatusServiceUnavailable
			if errors.Is(err, errStopping) && r.URL.Query().Get("stopping") == "404" {
				status = http.StatusNotFound
			}
			http.Error(w, "not ready: "+err.Error(), status)
			return
		}
		writeText(w, "ready\n")
	}
}

func writeText(w http.ResponseWriter, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte(text)) // it fails only if the client is gone
}

// handleStatus responds with the status of the node and of its region's members. The readiness check can take a while
// to fail, so the members are queried concurrently with it.
func (o *opsServer) handleStatus(w http.ResponseWriter, r *http.Request) {
	response := protocol.OpsStatus{
		Version: process.Version(),
		Status:  o.startupStatus.Load(),
		Members: []protocol.MemberStatus{},
	}
	var wg sync.WaitGroup
	if n := o.statusNode.Load(); n != nil {
		status := (*n).Status()
		response.Status = &status
		wg.Go(func() { addMembers(r.Context(), &response, *n) })
	}
	if query := o.rootUse.Load(); query != nil {
		wg.Go(func() { response.Root = (*query)(r.Context()) })
	}
	notReady := o.checkReady(r.Context())
	wg.Wait()
	response.Ready = notReady == nil
	if notReady != nil {
		response.NotReady = notReady.Error()
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(response) // it fails only if the client is gone
}

// addMembers adds the status of the region's members to response, and the error if the query fails.
func addMembers(ctx context.Context, response *protocol.OpsStatus, n opsNode) {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	members, err := n.Members(ctx)
	if err != nil {
		response.Error = err.Error()
	}
	response.Members = append(response.Members, members...)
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
