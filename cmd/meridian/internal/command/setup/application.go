package setup

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"meridian/cluster/authority"
	"meridian/cluster/join"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/store"
)

// askFor is how long a member is asked again that can't answer, as during an election.
const askFor = 8 * time.Second

// application is a request to join, with the files that the host brings itself.
type application struct {
	request        join.Request
	node, api      pair
	apiCA, rootKey []byte
}

func (j *joiner) apply(ctx context.Context, draft *config.Config) (*application, error) {
	a := new(application)
	var errNode, errAPI, errCA, errRoot error
	a.node, errNode = j.pair("node", j.ready.nodeCert, j.ready.nodeKey)
	a.api, errAPI = j.pair("api", j.api.cert, j.api.key)
	a.apiCA, errCA = j.api.authority()
	r := &a.request
	if j.rootKey != "" {
		a.rootKey, r.RootKey, errRoot = j.readRootKey(ctx)
	}
	if err := cmp.Or(errNode, errAPI, errCA, errRoot); err != nil {
		return nil, err
	}
	r.Name, r.AnyName, r.Address, r.NonVoter, r.Replaces = draft.Node.ID, j.name == "", draft.Advertised(), j.nonVoter, j.replace
	r.Level, r.Hosts = store.FeatureLevel, draft.Hosts()
	if j.node != nil {
		r.Former = j.node.Node.ID
	}
	return a, a.goByCertificates()
}

// goByCertificates takes the name from a ready certificate of the node, and asks for one of the API unless that is ready.
func (a *application) goByCertificates() (err error) {
	r := &a.request
	if a.node.chain != nil {
		_, id, err := authority.NodeName(a.node.shown.Leaf)
		if err == nil && !r.AnyName && id != r.Name {
			err = fmt.Errorf("it names %s, and --name %s: leave --name out", id, r.Name)
		}
		if err != nil {
			return cli.UsageError("--node-cert: %w", err)
		}
		r.Name = id
		r.AnyName = false
	}
	if a.api.chain == nil {
		r.APIKey, err = x509.MarshalPKIXPublicKey(a.api.shown.PrivateKey.(crypto.Signer).Public())
	}
	return err
}

// pair reads a ready certificate, or makes a key to ask for one.
func (j *joiner) pair(use, certFile, keyFile string) (p pair, err error) {
	if certFile == "" && keyFile == "" {
		k, err := j.stagedKey(use)
		p.key = k.text
		if err == nil {
			p.shown, err = join.SelfSigned(k.Signer)
		}
		return p, err
	}
	return readPair(use, certFile, keyFile)
}

// ask sends the application, while the host listens where its node will.
func (j *joiner) ask(ctx context.Context, a *application, address string) (*join.Answer, error) {
	for end := time.Now().Add(askFor); ; {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return nil, err
		}
		a.request.Time = time.Now()
		answer, err := join.Host{Certificate: a.node.shown, Listener: listener, Dial: new(net.Dialer).DialContext}.Ask(ctx, j.token, a.request)
		if !errors.As(err, new(join.PassingError)) {
			return answer, err
		}
		if time.Now().After(end) || wait.Sleep(ctx, time.Second, nil) != nil {
			return nil, cli.Fail(cli.ExitUnavailable, err)
		}
	}
}
