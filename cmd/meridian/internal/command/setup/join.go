package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/membership/join"
	"meridian/cluster/node"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/cmd/meridian/internal/target"
)

// joiner implements `meridian join`: it makes this host a node of an existing region.
type joiner struct {
	host
	token            join.Token
	via, replace     string
	rejoin, nonVoter bool
	nodeCert         struct{ cert, key string } // --node-cert and --node-key
	api              apiCertFlags
}

// NewJoinCommand returns the `meridian join` command.
func NewJoinCommand(server ServerFunc) *cobra.Command {
	j := &joiner{host: host{server: server}}
	c := &cobra.Command{
		Use:   "join TOKEN --address HOST",
		Short: "Join this host to a region as a new node",
		Long: `Fetches certificates, configuration, the root key and the access key from a member,
starts the node, and waits until it has caught up. The leader promotes the node to
a voter after 10 s; in a single-node region, it waits until two nodes have joined.

"meridian init" and "meridian cluster token" print TOKEN; pass - to read it from
stdin. With --root-key, the root key is not sent over the network. --address
defaults to this host's previous address, or to the local address from which it
reaches the member.

If the region has no shared key, no root key is sent: this host generates a node
key, which --set seal.type=... protects, and the region makes it a key holder.

A token gives its holder access to the region, and other users of this host can
read command-line arguments. On a shared host, pass the token on stdin.

` + startHelp,
		Example: `  meridian join TOKEN --address 10.0.1.12
  meridian join - --address 10.0.1.13 < token.txt
  meridian join TOKEN --address 10.0.1.14 --replace hz-3
  meridian join TOKEN --rejoin`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := j.readToken(args[0], c.InOrStdin()); err != nil {
				return clierr.UsageError("%w", err)
			}
			return j.run(c, j.write, j.report)
		},
	}
	j.addFlags(c)
	f := c.Flags()
	f.StringVar(&j.replace, "replace", "",
		"`NODE` to remove in favor of this one: immediately if it is down, otherwise once this node is a voter")
	f.BoolVar(&j.rejoin, "rejoin", false,
		"move the data of this host's node aside, and replace that node under a new id")
	f.BoolVar(&j.nonVoter, "non-voter", false, "serve requests, but do not become a voter")
	f.StringVar(&j.via, "via", "",
		"`HOST:PORT` (listen.cluster) of the member to contact, instead of the member that created the token")
	f.StringVar(&j.nodeCert.cert, "node-cert", "",
		"PEM `FILE` with an existing certificate for this node, if the region does not issue certificates")
	f.StringVar(&j.nodeCert.key, "node-key", "", "PEM `FILE` with the private key for --node-cert")
	j.api.addFlags(c)
	return c
}

// readToken sets j.token from the token argument, or from in if the argument is "-". It accepts a pasted "meridian join
// " before the token, and applies --via.
func (j *joiner) readToken(text string, in io.Reader) (err error) {
	if text == "-" {
		line, err := target.ReadSecretFrom(in, "stdin")
		if err != nil {
			return err
		}
		defer line.Wipe()
		text = string(line)
	}
	j.token, err = join.ParseToken(strings.TrimPrefix(text, "meridian join "))
	if err != nil {
		return err
	}
	j.token.Address = cmp.Or(j.via, j.token.Address)
	if _, _, err := net.SplitHostPort(j.token.Address); err != nil {
		return fmt.Errorf("--via: %w; expected HOST:PORT, such as 10.0.1.12:9411", err)
	}
	return nil
}

// checkExistingNode fails if the host already has a node, unless that node belongs to the token's region and --rejoin
// or --replace asks to replace it.
func (j *joiner) checkExistingNode() error {
	switch {
	case j.node == nil:
		return nil
	case j.node.Region.ID != j.token.Region:
		return fmt.Errorf("the token is for another region, %s: this host has node %s of region %s. Use a token for "+
			"the host's region, or move %s away to abandon that node",
			j.token.Region, j.node.Node.ID, j.node.Region.ID, j.dir)
	case j.rejoin, j.replace == j.node.Node.ID:
		return nil
	}
	return fmt.Errorf("this host has already joined as %s: start it with `%s`; if the node was removed, has lost its "+
		"data or must join with different options, get a new token and add --rejoin", j.node.Node.ID, j.startCommand())
}

// write asks a member to admit this host and writes the new node's files, unless an interrupted run of the same command
// has already done so.
func (j *joiner) write(ctx context.Context) error {
	if j.isResuming("join", j.token.Secret, j.rejoin, j.replace, j.nonVoter, j.nodeCert, j.api) {
		return j.checkResumedFlags()
	}
	if j.rejoin && j.node == nil {
		j.WarnAlways("--rejoin replaces no member, because %s contains no node. If this host was a member, remove its "+
			"old id afterwards: meridian cluster remove NODE", j.dir)
	}
	if err := cmp.Or(j.checkExistingNode(), j.detectAddress()); err != nil {
		return err
	}
	draft, err := j.buildConfig(j.nodeName(),
		"region.id="+j.token.Region, "region.account="+defaultAccount, "access.root.id=root")
	if err == nil {
		err = j.checkStartable(&draft.Config)
	}
	if err != nil {
		return err
	}
	release, err := j.lockStaging()
	if err != nil {
		return err
	}
	defer release()
	req, err := j.buildRequest(ctx, draft)
	if err != nil {
		return err
	}
	defer req.nodeKey.Close()
	response, err := j.sendRequest(ctx, req, draft.Config.Listen.Cluster.Address)
	if err != nil {
		return err
	}
	if err := j.installNode(ctx, req, response); err != nil {
		return clierr.Wrap(err,
			"%s was admitted; fix this error and join again with the same token to resume: ", response.Node)
	}
	return nil
}

// checkResumedFlags reports the flags of a resumed join that name other secrets than the node has.
func (j *joiner) checkResumedFlags() error {
	if !j.inPlace && install.Exists(j.rootKey) { // the operator may delete the file once it is copied
		if err := j.checkSameRootKey(); err != nil {
			return err
		}
	}
	return j.warnIfFilesInPlaceDiffer()
}

// detectAddress sets j.address to the local address from which the token's member is reached. It does nothing if
// --address or an old node provides an address.
func (j *joiner) detectAddress() error {
	if j.address != "" || j.node != nil {
		return nil
	}
	conn, err := net.Dial("udp", j.token.Address) // sends nothing
	if err != nil {
		return clierr.UsageError(
			"cannot detect the address at which other hosts reach this one: pass --address HOST (%w)", err)
	}
	j.address = conn.LocalAddr().(*net.UDPAddr).IP.String()
	return conn.Close()
}

// installNode retires the host's old node, and writes the new node's files from the member's response.
func (j *joiner) installNode(ctx context.Context, req *joinRequest, response *join.Response) error {
	all, values := install.SharedSettings(j.dir, response.Settings)
	values = slices.DeleteFunc(values, req.isSetByEnvironment)
	if response.API.Trusted == nil && req.apiCA == nil {
		values = append(values, "listen.api.tls.ca=")
	}
	if response.API.Trusted != nil && req.apiCA != nil {
		j.WarnAlways("--api-ca is ignored, because the region has sent its own CA: the flag goes with --api-cert")
	}
	l, err := j.buildConfig(response.Node, values...)
	if err == nil && l.Config.Seal.Type != req.draft.Config.Seal.Type { // the host inherits the region's provider
		err = j.checkProvider(ctx, &l.Config)
	}
	if err == nil {
		err = j.retireOldNode(ctx)
	}
	if err != nil {
		return err
	}
	nodeTLS := l.Config.Listen.Cluster.TLS
	api := l.Config.Listen.API.TLS
	all[nodeTLS.Key] = req.node.keyPEM
	all[nodeTLS.Cert] = req.node.chainPEM
	all[api.Key] = req.api.keyPEM
	all[api.Cert] = req.api.chainPEM
	all[api.CA] = req.apiCA
	all[l.Config.Seal.Path] = append(req.rootKey, response.Settings.RootKey...) // at most one of the two is set
	j.warnIfOtherRootSecret(&l.Config, response.Settings)
	if err := j.writeFiles(&l.Config, all); err != nil {
		return err
	}
	if response.NodeKeyAdded {
		if err := installNodeKey(ctx, &l.Config, req.nodeKey); err != nil {
			return err
		}
	}
	if err := node.PrepareJoin(nodeconfig.From(&l.Config), response); err != nil {
		return err
	}
	return j.commitConfig(l)
}

// report prints the result of join. If the node is running, it first checks connectivity with the other members;
// problems are printed and are not errors.
func (j *joiner) report(ctx context.Context, s *cli.Session) error {
	view := j.view()
	next := "Start the node within the token's 15 minutes, or it will be removed: " + j.startCommand()
	if s != nil {
		var role string
		role, view.Problems = j.checkConnectivity(ctx, s)
		next = view.Node + " has caught up" + role + "."
	}
	return j.Value(view, func(w io.Writer) {
		if j.Quiet {
			fmt.Fprintln(w, view.Node)
			return
		}
		view.write(w, j.dir)
		fmt.Fprintf(w, "\n%s\n", next)
		for _, problem := range view.Problems {
			fmt.Fprintln(w, "!", cliout.Printable(problem))
		}
	})
}

// checkConnectivity returns a clause that describes the new node's role, and a message for each member that it cannot
// reach or that cannot reach it. A closed port would otherwise go unnoticed until the leader changes.
func (j *joiner) checkConnectivity(ctx context.Context, s *cli.Session) (role string, problems []string) {
	members, err := s.Members(ctx)
	if err != nil {
		return "", []string{"CLI commands on this host cannot reach the node's API: " + ownNodeError(err).Error()}
	}
	self := members.Find(j.node.Node.ID)
	for _, m := range members.Nodes {
		if !m.Reachable {
			problems = append(problems, fmt.Sprintf(
				"%s does not respond to this node at %s: if it is running, "+
					"open that port to this host", m.ID, m.Address))
		} else if m.ID != self.ID && cannotReach(ctx, s, m, self.ID) {
			problems = append(problems, fmt.Sprintf(
				"%s cannot reach this node at %s: open that port to it", m.ID, self.Address))
		}
	}
	return ", and " + cmp.Or(self.Pending, "is a "+self.Role), problems
}

// cannotReach reports whether member m says that node id is unreachable. It returns false if m cannot be asked, since
// m's API need not be open to this host.
func cannotReach(ctx context.Context, s *cli.Session, m kms.Member, id string) bool {
	remote, err := s.WithEndpoints(m.Endpoint)
	if err != nil {
		return false
	}
	defer remote.Client.Close()
	members, err := remote.Members(ctx)
	return err == nil && members.Find(id).ID == id && !members.Find(id).Reachable
}
