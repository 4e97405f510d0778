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

	"meridian/cluster/api/client"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/textfile"
)

const startHelp = `When run as root on a systemd host with the default directory, the command creates
the user meridian and starts the unit meridian@NODE. Otherwise the node runs in the
foreground; start it later with "meridian server". If the command is interrupted,
run it again to resume.`

// startTimeout is how long a starting node may be unreachable or blocked before the command fails with the reason. Time
// spent catching up with the leader does not count.
const startTimeout = 15 * time.Second

// ServerFunc runs the node that the flags of `meridian server` describe until ctx is done.
type ServerFunc func(ctx context.Context, flags target.ConfigFlags, log io.Writer) error

// reportFunc prints the result of a setup command. The session is nil if the node was not started.
type reportFunc func(context.Context, *cli.Session) error

// run is the sequence that init, join and restore share: open the directory, write the node's files, install the unit,
// start the node, report, and remove the staging directory.
func (h *host) run(c *cobra.Command, write func(context.Context) error, report reportFunc) error {
	open := func(context.Context) error { return h.open(c) }
	reportAndClean := func(ctx context.Context, s *cli.Session) error {
		if err := report(ctx, s); err != nil {
			return err
		}
		return os.RemoveAll(h.stagingPath())
	}
	start := func(ctx context.Context) error { return h.start(ctx, reportAndClean) }
	return runSteps(c, open, write, h.finishInstall, start)
}

// errDryRun makes runSteps stop successfully after a step has printed what it would do.
var errDryRun = errors.New("dry run")

// runSteps runs the steps in order until one fails. A step that returns errDryRun ends the run without an error. SIGINT
// and SIGTERM cancel the steps' context.
func runSteps(c *cobra.Command, steps ...func(context.Context) error) error {
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	for _, step := range steps {
		switch err := step(ctx); {
		case err == errDryRun:
			return nil
		case err != nil && ctx.Err() != nil:
			return clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted; run the same command again to resume"))
		case err != nil:
			return err
		}
	}
	return nil
}

// finishInstall renames the configuration file after its node and, under systemd, installs the unit. It warns if
// the node will be unable to write backups.
func (h *host) finishInstall(ctx context.Context) error {
	if err := errors.Join(os.Rename(h.configFile, h.nodeConfigPath()), durable.SyncDir(h.dir)); err != nil {
		return err
	}
	h.configFile = h.nodeConfigPath()
	if h.systemd {
		err := h.unit().Install(ctx, h.dir, h.node, func(err error) {
			fmt.Fprintln(h.Err, "! scheduled backups will not work on this host:", err)
		})
		if err != nil {
			return err
		}
	}
	if err := install.CheckBackupDir(h.node); err != nil {
		h.WarnAlways("%v", err)
	}
	return nil
}

// startCommand returns the shell command with which the operator starts the node.
func (h *host) startCommand() string {
	if h.systemd {
		return "systemctl enable --now " + string(h.unit())
	}
	return "meridian server --config " + cliout.ShellQuote(h.configFile)
}

// start starts the node through systemd or in the foreground, unless it is already running, and calls report once it is
// ready. In the foreground it returns only when the node stops. With --no-start it only calls report, with a nil
// session.
func (h *host) start(ctx context.Context, report reportFunc) error {
	switch {
	case h.noStart:
		return report(ctx, nil)
	case h.systemd:
		if err := h.unit().Enable(ctx); err != nil {
			return h.unit().ExplainFailure(ctx, err)
		}
	case !node.InUse(h.node.Node.Data):
		return h.runInForeground(ctx, report)
	}
	return h.reportWhenReady(ctx, report)
}

// runInForeground runs the node in this process and calls report once it is ready. It returns when the node has
// stopped, which a failed report also causes, so the node and the command always exit together.
func (h *host) runInForeground(ctx context.Context, report reportFunc) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	serverErr := make(chan error, 1)
	go func() {
		defer cancel()
		serverErr <- h.server(ctx, target.ConfigFlags{File: h.configFile}, h.Err)
	}()
	err := h.reportWhenReady(ctx, report)
	if err != nil {
		cancel()
	} else {
		h.Hint("\nThe node runs in the foreground until Ctrl-C. To start it later: %s", h.startCommand())
	}
	return cmp.Or(<-serverErr, err)
}

// reportWhenReady waits until the node is ready and calls report with a session of the root user.
func (h *host) reportWhenReady(ctx context.Context, report reportFunc) error {
	if err := h.waitUntilReady(ctx); err != nil {
		return clierr.Fail(clierr.ExitUnavailable, err)
	}
	t := &target.Target{
		Config:    client.Config{Endpoints: []string{h.node.Endpoint()}, AccessKeyID: h.node.Access.Root.ID},
		KeySource: h.dir,
	}
	var errSecret, errCA error
	t.Secret, errSecret = h.node.Access.Root.Secret.Read(os.LookupEnv)
	caFile := cmp.Or(h.node.Listen.API.TLS.CA, h.node.Listen.API.TLS.Cert)
	t.CA, errCA = textfile.ReadFile(caFile, bounded.MaxConfigBytes)
	s, err := (&cli.Session{Printer: h.Printer}).WithTarget(t)
	if err = cmp.Or(errSecret, errCA, err); err != nil {
		return err
	}
	defer s.Client.Close()
	return report(ctx, s)
}

// ownNodeError replaces the advice for a call that did not reach this host's node: setup commands have no --endpoint.
func ownNodeError(err error) error {
	failed, ok := errors.AsType[*client.TransportError](err)
	if !ok {
		return err
	}
	return clierr.Fail(clierr.ExitCode(err),
		fmt.Errorf("%w. Check that --address names this host, and that the port is open. Behind NAT, give the "+
			"host's own address, and add --set listen.api.advertise=PUBLIC:PORT", failed))
}

// waitUntilReady polls the node's status until it can decrypt. It fails once the node has been unreachable or blocked
// for startTimeout, and prints progress while the node catches up.
func (h *host) waitUntilReady(ctx context.Context) error {
	for lastProgress, lastHint := time.Now(), time.Now(); ; {
		status, err := h.fetchStatus(ctx)
		switch {
		case err != nil:
		case status.Ready:
			return nil
		case isBlocked(status.Status):
			err = errors.New(cmp.Or(status.Status.Obstacle, status.Status.LeaderError, status.NotReady))
		default:
			lastProgress = time.Now()
			if time.Since(lastHint) > 5*time.Second {
				lastHint = time.Now()
				h.Hint("%s is catching up: at index %d", h.node.Node.ID, status.Status.Applied)
			}
		}
		if time.Since(lastProgress) > startTimeout {
			if status == nil && h.systemd {
				return h.unit().ExplainFailure(ctx, err)
			}
			return fmt.Errorf("%s is not serving: %s. Then run the same command again to resume",
				h.node.Node.ID, strings.TrimSuffix(err.Error(), "."))
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond, nil); err != nil {
			return err
		}
	}
}

// isBlocked reports whether a node that is not ready has a problem, as opposed to merely catching up.
func isBlocked(s *protocol.NodeStatus) bool {
	return s.LeaderID == "" || s.LeaderError != "" || s.SealError != "" || s.APIError != ""
}

// fetchStatus gets /status from the node's ops listener, never through a proxy. It fails unless the response is from
// this host's node, so the result's Status is never nil.
func (h *host) fetchStatus(ctx context.Context) (*protocol.OpsStatus, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, h.node.OpsURL()+"/status", nil)
	if err != nil {
		return nil, err
	}
	httpClient := &http.Client{Timeout: startTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := httpClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	status := new(protocol.OpsStatus)
	err = json.NewDecoder(response.Body).Decode(status)
	if err != nil || status.Status == nil || status.Status.NodeID != h.node.Node.ID {
		return nil, fmt.Errorf("another process is responding at %s; stop it", h.node.OpsURL())
	}
	return status, nil
}
