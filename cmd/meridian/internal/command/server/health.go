package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/target"
)

const (
	// healthTimeout is longer than the 3 seconds in which a node serves /readyz, so that its reason is not lost.
	healthTimeout = 4 * time.Second
	// maxHealthBytes limits how much of a response is read.
	maxHealthBytes = 4 << 10
	// opsVariable is listen.ops.address in the environment.
	opsVariable = config.EnvPrefix + "LISTEN__OPS__ADDRESS"
)

// NewHealthCommand returns the `meridian health` command.
func NewHealthCommand() *cobra.Command {
	var ready bool
	c := &cobra.Command{
		Use:   "health [--ready]",
		Short: "Check that this host's node is healthy or ready",
		Long: `Ask this host's node for /healthz, or for /readyz with --ready. The exit code is
0 if the check passes, and 5 if it fails or the node does not respond. This is
the health check for containers, and it needs no access key.

The command uses listen.ops.address from the node's configuration. Without a
node, it checks every server of the running dev instance. If there is neither,
it uses MERIDIAN_LISTEN__OPS__ADDRESS, or else 127.0.0.1:9412.`,
		Example: `  meridian health
  meridian health --ready`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			path := "/healthz"
			result := "healthy"
			if ready {
				path = "/readyz"
				result = "ready"
			}
			addresses, err := findOpsAddresses()
			if err != nil {
				return err
			}
			for _, address := range addresses {
				if err := probe(c.Context(), address, path, result); err != nil {
					return clierr.Fail(clierr.ExitUnavailable, err)
				}
			}
			fmt.Fprintln(c.OutOrStdout(), result)
			return nil
		},
	}
	c.Flags().BoolVar(&ready, "ready", false, "check that the node can decrypt now, not only that it is alive")
	return c
}

// findOpsAddresses returns the host:port of each ops listener to check.
func findOpsAddresses() ([]string, error) {
	cfg, _, err := target.LoadHostConfig()
	if err != nil {
		return nil, err
	}
	if cfg != nil {
		return dialAddress(cfg.Listen.Ops.Address)
	}
	addresses, err := devOpsAddresses()
	if !errors.Is(err, fs.ErrNotExist) {
		return addresses, err
	}
	// A node that waits for its peers has no configuration file yet.
	if address, ok := os.LookupEnv(opsVariable); ok {
		return dialAddress(strings.TrimSpace(address))
	}
	return dialAddress(config.Defaults().Listen.Ops.Address)
}

// devOpsAddresses returns the ops listeners of the dev instance. The error matches fs.ErrNotExist if there is no
// instance.
func devOpsAddresses() ([]string, error) {
	// The instance writes the dev file before it removes this one, so in this order one of them is always found.
	starting, startingErr := target.ReadPrivateFile(target.StartingDevFile())
	dev, err := target.ReadDevFile()
	if err != nil && startingErr == nil && starting.Alive() {
		return nil, clierr.Fail(clierr.ExitUnavailable, errors.New("the dev instance is still starting"))
	}
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, r := range dev.Regions {
		for _, n := range r.Nodes {
			addresses = append(addresses, strings.TrimPrefix(n.Ops, "http://"))
		}
	}
	return addresses, nil
}

// dialAddress returns, as a list of one, the address at which this host reaches a listener. A wildcard becomes
// loopback, so that the check does not depend on DNS.
func dialAddress(listener string) ([]string, error) {
	host, port, err := net.SplitHostPort(listener)
	if err != nil {
		return nil, clierr.UsageError(
			"listen.ops.address is %q; the health check needs a host:port, such as 127.0.0.1:9412", listener)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return []string{net.JoinHostPort(host, port)}, nil
}

// probe requests path from an ops listener, and returns an error unless the response is the text want.
func probe(ctx context.Context, address, path, want string) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	u := url.URL{Scheme: "http", Host: address, Path: path}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{DisableKeepAlives: true} // uses no proxy and follows no redirect
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("no node responds at %s (listen.ops.address): %w", address, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxHealthBytes))
	if err != nil {
		return fmt.Errorf("reading the response of %s: %w", address, err)
	}
	text, _, _ := strings.Cut(string(body), "\n")
	switch {
	case response.StatusCode == http.StatusOK && text == want:
		return nil
	case response.StatusCode == http.StatusServiceUnavailable:
		return fmt.Errorf("%s: %s", address, text)
	}
	return fmt.Errorf("%s did not respond like the ops listener of a node (status %d): check listen.ops.address",
		address, response.StatusCode)
}
