package region

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/transport"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// certificatesView is the result of `meridian cluster renew` and `cluster authority import`: when each member's
// certificates now expire.
type certificatesView struct {
	Nodes  []nodeCertificates `json:"nodes,omitempty"`
	DryRun bool               `json:"dry_run,omitempty"`
	cli.ResponseInfo
}

type nodeCertificates struct {
	NodeID            string `json:"id"`
	CertificateEnd    string `json:"certificate_end,omitempty"`
	APICertificateEnd string `json:"api_certificate_end,omitempty"`
	CertificateError  string `json:"certificate_error,omitempty"`
}

// reissue calls an action that gives the members new certificates, and prints their expiry dates. If any member did not
// get its certificates, it returns an error that ends with failureHint. If view.DryRun is set, it only checks the call
// and prints dryRunText.
func (view *certificatesView) reissue(
	ctx context.Context,
	s *cli.Session,
	action string,
	params map[string]string,
	dryRunText, failureHint string,
) (err error) {
	var body struct {
		Nodes struct {
			Node []struct{ NodeID, CertificateEnd, APICertificateEnd, CertificateError string }
		}
	}
	view.ResponseInfo, err = s.CallChange(ctx, action, params, view.DryRun, &body)
	var rows [][]string
	var failed []string
	for _, n := range body.Nodes.Node {
		view.Nodes = append(view.Nodes, nodeCertificates(n))
		rows = append(rows, []string{
			n.NodeID, cmp.Or(cliout.FormatDate(n.CertificateEnd), "–"), cmp.Or(cliout.FormatDate(n.APICertificateEnd), "–"),
		})
		if n.CertificateError != "" {
			failed = append(failed, n.NodeID+" ("+n.CertificateError+")")
		}
	}
	err = printOutcome(s, err, view, dryRunText, func(w io.Writer) {
		s.Table(w, []string{"NODE", "NODE EXPIRES", "API EXPIRES"}, rows)
	})
	if err == nil && failed != nil {
		return fmt.Errorf("no new certificates yet on %s; %s", strings.Join(failed, ", "), failureHint)
	}
	return err
}

// newRenewCommand returns `meridian cluster renew`, which renews the certificates of one node or all nodes.
func newRenewCommand(v *cli.APICommand) *cobra.Command {
	var view certificatesView
	c := &cobra.Command{
		Use:   "renew [NODE]",
		Short: "Renew the certificates of one node or all nodes now",
		Long: `Renews certificates immediately, without changing their keys.

Certificates are valid for 90 days. Each node renews its own 30 days before they
expire, or at startup if it was down at that time.`,
		Example: "  meridian cluster renew hz-3",
		Args:    cobra.MaximumNArgs(1),
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		params := map[string]string{"NodeId": strings.Join(args, "")}
		return view.reissue(ctx, s, protocol.ActionRenewCertificates, params,
			"certificates would be renewed", "fix the cause and run this command again")
	})
	cli.AddDryRun(c, &view.DryRun)
	return c
}

// newCACommand returns `meridian cluster authority` with its only subcommand, import.
func newCACommand(v *cli.APICommand) *cobra.Command {
	var view certificatesView
	var cert, key, use string
	var trusted bool
	c := &cobra.Command{
		Use:   "import --cert FILE --key FILE",
		Short: "Import a CA to issue the region's certificates",
		Long: `Replaces the region's CAs with your own, or imports the CAs of a region that was
set up manually. The private key is stored encrypted in the region's state, and
every node gets new certificates immediately, without a restart. Use an
intermediate CA that signs nothing else.

The current API CA cross-signs the new one, so clients that trust only the old CA
keep working. If it cannot, the import fails unless you pass --clients-trust-it.`,
		Example: `  meridian cluster authority import --cert chain.crt --key issuing.key
  meridian cluster authority import --for nodes --cert nodes.crt --key nodes.key`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		params, err := readCAParams(cert, key)
		if err != nil {
			return clierr.UsageError("%w", err)
		}
		params["For"] = use
		params["ClientsTrustIt"] = strconv.FormatBool(trusted)
		if s.Explain {
			params["PrivateKey"] = "{content of " + key + "}"
		}
		return view.reissue(ctx, s, protocol.ActionImportAuthority, params,
			"the CA would be imported",
			"the CA was imported, and each node gets its certificates once the cause is fixed",
		)
	})
	c.Flags().StringVar(&cert, "cert", "",
		"PEM `FILE` with the CA certificate, followed by its chain up to the root")
	c.Flags().StringVar(&key, "key", "", "PEM `FILE` with the CA's private key")
	c.Flags().StringVar(&use, "for", "both", "`WHAT` the CA issues certificates for: nodes, api or both")
	c.Flags().BoolVar(&trusted, "clients-trust-it", false, "confirm that all clients already trust the new CA's root")
	cli.CompleteFlag(c, "for", []string{"both", "nodes", "api"})
	cli.AddDryRun(c, &view.DryRun)
	group := &cobra.Command{
		Use:     "authority",
		Short:   "Manage the CAs that issue node and API certificates",
		Example: "  meridian cluster authority import --cert chain.crt --key issuing.key",
	}
	group.AddCommand(c)
	return group
}

// readCAParams loads a CA's certificate chain and private key, and returns them as request parameters. It encodes them
// again, so that nothing else in the files is sent.
func readCAParams(certFile, keyFile string) (map[string]string, error) {
	if certFile == "" || keyFile == "" {
		return nil, errors.New("no CA was specified: pass --cert FILE and --key FILE")
	}
	pair, err := transport.LoadPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	chain, key, err := authority.EncodePair(pair)
	return map[string]string{"Certificates": string(chain), "PrivateKey": string(key)}, err
}
