package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cluster/join"
	"meridian/cmd/meridian/internal/cli"
)

// joiner is a host that comes to a region.
type joiner struct {
	host
	token            join.Token
	via, replace     string
	rejoin, nonVoter bool
	ready            struct{ nodeCert, nodeKey string }
	api              readyAPI
}

// NewJoinCommand is `meridian join`.
func NewJoinCommand(server Server) *cobra.Command {
	j := &joiner{host: host{server: server}}
	c := &cobra.Command{
		Use:   "join TOKEN --address HOST",
		Short: "Make this host a node of a region",
		Long: `Gets certificates, configuration, root key and access key from a member, starts the node,
and waits until it has caught up. The leader makes it a voter after 10 s; in a region of one,
when two have joined. TOKEN is printed by "meridian init" and "meridian cluster token"; - reads
it from stdin. With --root-key the root key does not travel. Without --address it is the one
that this host had, or from which it reaches the member.

Other users of this host can read arguments, and a token lets its holder into the region:
where there are any, give it on stdin.

` + howItStarts,
		Example: `  meridian join TOKEN --address 10.0.1.12
  meridian join - --address 10.0.1.13 < token.txt
  meridian join TOKEN --address 10.0.1.14 --replace hz-3
  meridian join TOKEN --rejoin`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := j.readToken(args[0], c.InOrStdin()); err != nil {
				return cli.UsageError("%w", err)
			}
			return j.run(c, j.write, j.report)
		},
	}
	j.addFlags(c)
	f := c.Flags()
	f.StringVar(&j.replace, "replace", "", "`NODE` that is removed for this one: at once if it is dead, else once this one votes")
	f.BoolVar(&j.rejoin, "rejoin", false, "set the data of this host's node aside, and take its place under a new id")
	f.BoolVar(&j.nonVoter, "non-voter", false, "answer calls, but do not become a voter")
	f.StringVar(&j.via, "via", "", "`HOST:PORT` (listen.cluster) of the member to ask, in place of the one that made the token")
	f.StringVar(&j.ready.nodeCert, "node-cert", "", "PEM `FILE` with a ready certificate of this node, for a region that issues none")
	f.StringVar(&j.ready.nodeKey, "node-key", "", "PEM `FILE` with its key")
	j.api.addFlags(c)
	return c
}

func (j *joiner) readToken(text string, in io.Reader) (err error) {
	if text == "-" {
		line, err := cli.ReadSecretFrom(in, "stdin")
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
		return fmt.Errorf("--via: %w; want HOST:PORT, such as 10.0.1.12:9411", err)
	}
	return nil
}

// occupied refuses a host that has a node, unless that is to make way.
func (j *joiner) occupied() error {
	switch {
	case j.node == nil:
		return nil
	case j.node.Region.ID != j.token.Region:
		return fmt.Errorf("the token is of another region, %s: this host has node %s of %s. Take a token of that one, or to give it up, move %s away",
			j.token.Region, j.node.Node.ID, j.node.Region.ID, j.dir)
	case j.rejoin, j.replace == j.node.Node.ID:
		return nil
	}
	return fmt.Errorf("this host has joined already, as %s: start it with `%s`; if it was removed, has lost its data or is to join in another way, take a new token and add --rejoin", j.node.Node.ID, j.startLine())
}

func (j *joiner) write(ctx context.Context) error {
	if j.begin("join", j.token.Secret, j.rejoin, j.replace, j.nonVoter, j.ready, j.api) {
		return nil
	}
	if err := cmp.Or(j.occupied(), j.findAddress()); err != nil {
		return err
	}
	draft, err := j.compose(j.nodeName(), "region.id="+j.token.Region, "region.account="+defaultAccount, "access.root.id=root")
	if err == nil {
		err = j.check(&draft.Config)
	}
	if err != nil {
		return err
	}
	release, err := j.stage()
	if err != nil {
		return err
	}
	defer release()
	a, err := j.apply(ctx, &draft.Config)
	if err != nil {
		return err
	}
	answer, err := j.ask(ctx, a, draft.Config.Listen.Cluster.Address)
	if err != nil {
		return err
	}
	if err := j.install(ctx, a, answer); err != nil {
		return cli.FailAfter(err, "%s is admitted, and the same command goes on once this is mended: ", answer.Node)
	}
	return nil
}

// findAddress takes the one from which the member is reached, where there is no other.
func (j *joiner) findAddress() error {
	if j.address != "" || j.node != nil {
		return nil
	}
	conn, err := net.Dial("udp", j.token.Address) // sends nothing
	if err != nil {
		return cli.UsageError("how do other hosts reach this one? Give --address HOST (%w)", err)
	}
	j.address = conn.LocalAddr().(*net.UDPAddr).IP.String()
	return conn.Close()
}

// install writes what a member has answered.
func (j *joiner) install(ctx context.Context, a *application, answer *join.Answer) error {
	all, values := j.inherit(answer.Settings)
	if answer.API.Trusted == nil && a.apiCA == nil {
		values = append(values, "listen.api.tls.ca=")
	}
	l, err := j.compose(answer.Node, values...)
	if err == nil {
		err = j.makeWay(ctx)
	}
	if err != nil {
		return err
	}
	node := l.Config.Listen.Cluster.TLS
	api := l.Config.Listen.API.TLS
	all[node.Key], all[node.Cert], all[api.Key], all[api.Cert], all[api.CA] = a.node.key, a.node.chain, a.api.key, a.api.chain, a.apiCA
	all[l.Config.Seal.Path] = append(a.rootKey, answer.Settings.RootKey...) // there is one of them
	if err := all.write(); err != nil {
		return err
	}
	if err := cluster.Joined(l.Config.Member(), answer); err != nil {
		return err
	}
	return j.commit(l)
}

func (j *joiner) report(ctx context.Context, s *cli.Session) error {
	view := j.view()
	next := "Start it within the 15 minutes of its token, or it is taken out: " + j.startLine()
	if s != nil {
		var role string
		role, view.Problems = j.lookAround(ctx, s)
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
			fmt.Fprintln(w, "!", cli.Printable(problem))
		}
	})
}

// lookAround says what becomes of the node, and between it and whom a port is closed: that would show only when another leads.
func (j *joiner) lookAround(ctx context.Context, s *cli.Session) (role string, problems []string) {
	all, err := s.Members(ctx)
	if err != nil {
		return "", []string{"the command line on this host does not reach its API: " + err.Error()}
	}
	own := all.Find(j.node.Node.ID)
	for _, m := range all.Nodes {
		if !m.Answers {
			problems = append(problems, fmt.Sprintf("%s does not answer this node at %s: if it runs, open that port for this host", m.ID, m.Address))
		} else if m.ID != own.ID && misses(ctx, s, m, own.ID) {
			problems = append(problems, fmt.Sprintf("%s does not reach this node at %s: open that port for it", m.ID, own.Address))
		}
	}
	return ", and " + cmp.Or(own.Pending, "is a "+own.Role), problems
}

// misses reports whether a member says that a node does not answer it. Its API need not be open to this host.
func misses(ctx context.Context, s *cli.Session, m cli.Member, id string) bool {
	there, err := s.At(m.Endpoint)
	if err != nil {
		return false
	}
	defer there.Client.Close()
	all, err := there.Members(ctx)
	return err == nil && all.Find(id).ID == id && !all.Find(id).Answers
}
