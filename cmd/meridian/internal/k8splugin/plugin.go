package k8splugin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	kmsapi "k8s.io/kms/apis/v2"

	"meridian/cmd/meridian/internal/healthcheck"
)

const (
	// shutdownGrace is how long calls in progress may continue after a request to stop.
	shutdownGrace = 5 * time.Second
	// connectionTimeout limits the handshake on the socket, and each request to the ops listener.
	connectionTimeout = 5 * time.Second
)

// Config describes a plugin. Only OpsAddress is optional.
type Config struct {
	Region Region
	// Key is the alias, id or ARN of a symmetric key.
	Key string
	// Socket is the path of the Unix socket. The plugin also keeps Socket.lock and Socket.history.
	Socket string
	// OpsAddress is the HOST:PORT for /healthz, /readyz and /metrics, which need no authentication.
	OpsAddress string
	Log        *slog.Logger
}

// Plugin is a plugin whose listeners are open.
type Plugin struct {
	service *service
	lock    *os.File
	socket  net.Listener
	ops     net.Listener // nil without Config.OpsAddress
}

// Start opens the listeners, without calling the region. The caller must then call Serve, which closes them.
func Start(ctx context.Context, cfg Config) (*Plugin, error) {
	if err := CheckSocketPath(cfg.Socket); err != nil {
		return nil, err
	}
	lock, err := lockSocket(cfg.Socket)
	if err != nil {
		return nil, err
	}
	history, err := readHistory(cfg.Socket + ".history")
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	socket, err := listen(ctx, cfg.Socket)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	p := &Plugin{service: newService(cfg, history), lock: lock, socket: socket}
	if cfg.OpsAddress == "" {
		return p, nil
	}
	p.ops, err = new(net.ListenConfig).Listen(ctx, "tcp", cfg.OpsAddress)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot serve health and metrics: %w", err), socket.Close(), lock.Close())
	}
	return p, nil
}

// Serve serves until ctx ends or a listener fails. It then lets calls in progress finish, and removes the socket.
func (p *Plugin) Serve(ctx context.Context) error {
	log := p.service.log
	log.Info("listening", "socket", p.socket.Addr().String(), "key", p.service.key)
	group, ctx := errgroup.WithContext(ctx)
	p.serveSocket(ctx, group)
	if p.ops != nil {
		log.Info("serving health and metrics", "address", p.ops.Addr().String())
		p.serveOps(ctx, group)
	}
	group.Go(func() error {
		// The log shows a wrong key or access key immediately, and not only when an API server connects.
		if _, err := p.service.checkKey(ctx); err != nil && ctx.Err() == nil {
			log.Warn("the key is not usable yet; each call tries again", "error", err.Error())
		}
		return nil
	})
	err := group.Wait()
	log.Info("stopped")
	return errors.Join(err, p.lock.Close())
}

func (p *Plugin) serveSocket(ctx context.Context, group *errgroup.Group) {
	server := grpc.NewServer(grpc.ConnectionTimeout(connectionTimeout), grpc.WaitForHandlers(true))
	kmsapi.RegisterKeyManagementServiceServer(server, p.service)
	group.Go(func() error {
		if err := server.Serve(p.socket); !errors.Is(err, grpc.ErrServerStopped) {
			return err
		}
		return nil
	})
	group.Go(func() error {
		<-ctx.Done()
		force := time.AfterFunc(shutdownGrace, server.Stop)
		defer force.Stop()
		server.GracefulStop()
		return nil
	})
}

func (p *Plugin) serveOps(ctx context.Context, group *errgroup.Group) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", p.requireSocket(serveHealthy))
	mux.HandleFunc("GET /readyz", p.requireSocket(p.serveReady))
	mux.Handle("GET /metrics", promhttp.HandlerFor(p.service.metrics.registry, promhttp.HandlerOpts{}))
	server := &http.Server{
		Handler:      mux,
		ReadTimeout:  connectionTimeout,
		WriteTimeout: connectionTimeout,
		BaseContext:  func(net.Listener) context.Context { return ctx },
	}
	healthcheck.Adapt(server)
	group.Go(func() error {
		if err := server.Serve(p.ops); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	group.Go(func() error {
		<-ctx.Done()
		return server.Shutdown(context.WithoutCancel(ctx)) // The timeouts above limit the wait.
	})
}

// requireSocket fails a check once the socket's file is gone. No API server can connect until the plugin is restarted.
func (p *Plugin) requireSocket(check http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, err := os.Lstat(p.socket.Addr().String()); err != nil {
			http.Error(w, "the socket has been removed: restart the plugin", http.StatusServiceUnavailable)
			return
		}
		check(w, r)
	}
}

func serveHealthy(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "healthy") }

// serveReady runs the same check as the API server. The reason for a failure names users and keys, so it goes only to
// the log.
func (p *Plugin) serveReady(w http.ResponseWriter, r *http.Request) {
	if _, err := p.service.Status(r.Context(), nil); err != nil {
		message := fmt.Sprintf("not ready (%s): see the plugin's log", status.Code(err))
		http.Error(w, message, http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}
