package console

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"meridian/cmd/meridian/internal/cli"
)

//go:embed static templates
var files embed.FS

const readHeaderTimeout = 10 * time.Second

// Region is a region that the console shows.
type Region struct {
	ID      string       // unique among the console's regions
	Session *cli.Session // nil if Err is set
	Err     error        // why the command line cannot call the region
	Caller  string       // the user that the session signs as, for display
	// Flags make a command call this region in the same way. They are names and values in turn, and the first
	// is --region or --endpoint.
	Flags []string
}

// Console is the web server.
type Console struct {
	regions    []Region
	regionWait time.Duration // how long the overview waits for a region
	listener   net.Listener
	guard      *guard
	cancel     context.CancelFunc // ends the calls that outlast their page
}

// ParseAddress parses HOST:PORT, and fails unless HOST is a loopback address or localhost. Port 0 picks a free port.
func ParseAddress(text string) (netip.AddrPort, error) {
	if port, isLocalhost := strings.CutPrefix(text, "localhost:"); isLocalhost {
		text = "127.0.0.1:" + port
	}
	address, err := netip.ParseAddrPort(text)
	if err != nil || !address.Addr().IsLoopback() {
		return address, errors.New("expected a loopback address and a port, such as 127.0.0.1:9420. " +
			"To reach the console from another machine, forward that port with ssh -L")
	}
	return address, nil
}

// Listen opens the console's port at an address from ParseAddress. regions must not be empty. The caller must call
// Serve, which closes the port.
func Listen(address netip.AddrPort, regions []Region) (*Console, error) {
	return listen(address, regions, regionWait)
}

func listen(address netip.AddrPort, regions []Region, wait time.Duration) (*Console, error) {
	listener, err := net.Listen("tcp", address.String())
	if err != nil {
		return nil, err
	}
	lifetime, cancel := context.WithCancel(context.Background())
	c := &Console{regions: regions, regionWait: wait, listener: listener, cancel: cancel}
	host := strings.TrimSuffix(listener.Addr().String(), ":80") // browsers leave out the default port
	c.guard = newGuard(host, c.routes(lifetime))
	return c, nil
}

// URL returns the address that admits the first browser that opens it.
func (c *Console) URL() string { return c.guard.loginURL() }

// Serve serves the pages until ctx is done. The pages change nothing, so it does not wait for those that are loading.
func (c *Console) Serve(ctx context.Context) error {
	defer c.cancel()
	server := &http.Server{
		Handler:           c.guard,
		ReadHeaderTimeout: readHeaderTimeout,
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(c.listener) }()
	select {
	case err := <-served:
		return fmt.Errorf("serving the console: %w", err)
	case <-ctx.Done():
		err := server.Close()
		<-served
		return err
	}
}

func (c *Console) routes(lifetime context.Context) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/{$}", pageHandler(c, "overview", c.overviewLoader(lifetime)))
	mux.Handle("/keys", pageHandler(c, "keys", inRegion(loadKeys)))
	mux.Handle("/key", pageHandler(c, "key", inRegion(loadKey)))
	mux.Handle("/users", pageHandler(c, "users", inRegion(loadUsers)))
	mux.Handle("/user", pageHandler(c, "user", inRegion(loadUser)))
	mux.Handle("/audit", pageHandler(c, "audit", inRegion(loadAudit)))
	mux.Handle("/request", pageHandler(c, "request", inRegion(loadRequest)))
	mux.Handle("/runbooks", pageHandler(c, "runbooks", loadRunbooks))
	mux.Handle("/static/{file}", http.FileServerFS(files))
	mux.Handle("/", pageHandler(c, "missing", loadMissing))
	return mux
}
