package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cluster/api/client"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/textfile"
)

const howItStarts = `For root on a host with systemd, in the default folder, it makes the user meridian and starts
the unit meridian@NODE. Otherwise the node runs in the foreground, and later by
"meridian server". If the command is broken off, the same one goes on.`

// patience is how long a node may be kept out, or give no sign, before the command says why. Catching up takes as long as it takes.
const patience = 15 * time.Second

// Server runs the node of a configuration until ctx ends.
type Server func(ctx context.Context, file string, log io.Writer) error

// report prints the result; the session is nil where the node was not started.
type report func(context.Context, *cli.Session) error

// run is what the verbs that make a node do around writing its files.
func (h *host) run(c *cobra.Command, write func(context.Context) error, report report) error {
	return inSteps(c, func(context.Context) error { return h.open(c) }, write, h.settle, func(ctx context.Context) error {
		return h.start(ctx, func(ctx context.Context, s *cli.Session) error {
			if err := report(ctx, s); err != nil {
				return err
			}
			return os.RemoveAll(h.staging())
		})
	})
}

// errDryRun ends a command that has said what it would do.
var errDryRun = errors.New("dry run")

func inSteps(c *cobra.Command, steps ...func(context.Context) error) error {
	ctx, stop := cli.Interruptible(c.Context())
	defer stop()
	for _, step := range steps {
		switch err := step(ctx); {
		case err == errDryRun:
			return nil
		case err != nil && ctx.Err() != nil:
			return cli.Fail(cli.ExitInterrupted, errors.New("interrupted; the same command goes on"))
		case err != nil:
			return err
		}
	}
	return nil
}

// settle gives the configuration its name, and the files to whom they belong.
func (h *host) settle(ctx context.Context) error {
	if err := errors.Join(os.Rename(h.file, h.ownFile()), durable.SyncDir(h.dir)); err != nil {
		return err
	}
	h.file = h.ownFile()
	if h.systemd {
		return h.installUnit(ctx)
	}
	return nil
}

func (h *host) startLine() string {
	if h.systemd {
		return "systemctl enable --now " + h.unit()
	}
	return "meridian server --config " + cli.ShellQuote(h.file)
}

func (h *host) start(ctx context.Context, report report) error {
	switch {
	case h.noStart:
		return report(ctx, nil)
	case h.systemd:
		if err := command(ctx, "systemctl", "enable", "--now", h.unit()); err != nil {
			return h.unitSays(ctx, err)
		}
	case !cluster.InUse(h.node.Node.Data):
		return h.foreground(ctx, report)
	}
	return h.whenReady(ctx, report)
}

// foreground runs the node in this process, so that whatever ends the one ends the other.
func (h *host) foreground(ctx context.Context, report report) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	ended := make(chan error, 1)
	go func() {
		defer end()
		ended <- h.server(ctx, h.file, h.Err)
	}()
	err := h.whenReady(ctx, report)
	if err != nil {
		end()
	} else {
		h.Hint("\nThe node runs here until Ctrl-C. Later: %s", h.startLine())
	}
	return cmp.Or(<-ended, err)
}

func (h *host) whenReady(ctx context.Context, report report) error {
	if err := h.awaitReady(ctx); err != nil {
		return cli.Fail(cli.ExitUnavailable, err)
	}
	t := &cli.Target{Config: client.Config{Endpoints: []string{h.node.Endpoint()}, AccessKeyID: h.node.Access.Root.ID}, KeySource: h.dir}
	var errSecret, errCA error
	t.Secret, errSecret = h.node.Access.Root.Secret.Read(os.LookupEnv)
	t.CA, errCA = textfile.ReadFile(cmp.Or(h.node.Listen.API.TLS.CA, h.node.Listen.API.TLS.Cert), bounded.Settings)
	s, err := (&cli.Session{Printer: h.Printer}).With(t)
	if err = cmp.Or(errSecret, errCA, err); err != nil {
		return err
	}
	defer s.Client.Close()
	return report(ctx, s)
}

func (h *host) awaitReady(ctx context.Context) error {
	for hopeful, told := time.Now(), time.Now(); ; {
		status, err := h.status(ctx)
		switch {
		case err != nil:
		case status.Ready:
			return nil
		case status.Status.LeaderID == "" || status.Status.LeaderError != "" || status.Status.SealError != "" || status.Status.APIError != "":
			err = errors.New(cmp.Or(status.Status.Obstacle, status.Status.LeaderError, status.NotReady))
		default:
			hopeful = time.Now()
			if time.Since(told) > 5*time.Second {
				told = time.Now()
				h.Hint("%s catches up: at index %d", h.node.Node.ID, status.Status.Applied)
			}
		}
		if time.Since(hopeful) > patience {
			if status == nil && h.systemd {
				return h.unitSays(ctx, err)
			}
			return fmt.Errorf("%s does not serve: %s. Then the same command goes on", h.node.Node.ID, strings.TrimSuffix(err.Error(), "."))
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond, nil); err != nil {
			return err
		}
	}
}

// status asks the node's health listener, never through a proxy.
func (h *host) status(ctx context.Context) (*cli.OpsStatus, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, h.node.OpsURL()+"/status", nil)
	if err != nil {
		return nil, err
	}
	answer, err := (&http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	status := new(cli.OpsStatus)
	if json.NewDecoder(answer.Body).Decode(status) != nil || status.Status == nil || status.Status.NodeID != h.node.Node.ID {
		return nil, fmt.Errorf("something else answers at %s; stop that", h.node.OpsURL())
	}
	return status, nil
}
