package setup

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/store"
	"meridian/store/seal"
)

// joinRetryTimeout is how long a join is retried while the member is temporarily unavailable, as during an election.
const joinRetryTimeout = 8 * time.Second

// joinRequest is a request to join a region, together with the keys and files that stay on the joining host.
type joinRequest struct {
	request        join.Request
	node, api      keyPair
	apiCA, rootKey []byte
	nodeKey        *seal.Key   // becomes the node key if the region sends no root key
	draft          *nodeConfig // the node's configuration without the region's settings
}

// isSetByEnvironment reports whether the environment overrides one of the region's PATH=VALUE settings. Such a setting
// is not stored, so that removing the variable has the same effect on every host. The region's identity always is.
func (req *joinRequest) isSetByEnvironment(setting string) bool {
	path, _, _ := strings.Cut(setting, "=")
	isIdentity := strings.HasPrefix(path, "region.") || path == "access.root.id"
	return !isIdentity && strings.HasPrefix(req.draft.Origin(path), config.EnvPrefix)
}

// buildRequest prepares the join request for a node with the draft configuration l. It may create private keys in the
// staging directory, which the caller must have locked. The caller must close the request's nodeKey.
func (j *joiner) buildRequest(ctx context.Context, l *nodeConfig) (*joinRequest, error) {
	req := &joinRequest{draft: l}
	draft := &l.Config
	if err := j.checkProvider(ctx, draft); err != nil {
		return nil, err
	}
	var errNode, errAPI, errCA, errRoot error
	req.node, errNode = j.loadOrCreatePair("node", j.nodeCert.cert, j.nodeCert.key)
	req.api, errAPI = j.loadOrCreatePair("api", j.api.cert, j.api.key)
	req.apiCA, errCA = j.api.readCA()
	r := &req.request
	if path := j.suppliedRootKey(draft); path != "" {
		req.rootKey, r.RootKey, errRoot = readRootKey(path)
	}
	if err := cmp.Or(errNode, errAPI, errCA, errRoot); err != nil {
		return nil, err
	}
	r.Name = draft.Node.ID
	r.AnyName = j.name == ""
	r.Address = draft.Advertised()
	r.NonVoter = j.nonVoter
	r.Replaces = j.replace
	r.Level = store.FeatureLevel
	r.Hosts = draft.Hosts()
	if j.node != nil {
		r.Former = j.node.Node.ID
	}
	if err := req.applyCertificates(); err != nil {
		return nil, err
	}
	return req, req.addNodeKey()
}

// addNodeKey generates the node key, and adds its holder to the request. The key is written only once the region has
// accepted it. A join that resumes sends another, which takes its place.
func (req *joinRequest) addNodeKey() (err error) {
	req.nodeKey, err = seal.GenerateKey()
	if err != nil {
		return err
	}
	holder, err := req.nodeKey.Holder()
	req.request.NodeKey = &holder
	return err
}

// applyCertificates adapts the request to the certificates that the operator supplied. A supplied node certificate
// determines the node's name. Without a supplied API certificate, the request asks the region to issue one.
func (req *joinRequest) applyCertificates() (err error) {
	r := &req.request
	if req.node.chainPEM != nil {
		_, id, err := authority.NodeName(req.node.tlsCert.Leaf)
		if err == nil && !r.AnyName && id != r.Name {
			err = fmt.Errorf("the certificate is for %s, but --name is %s: omit --name", id, r.Name)
		}
		if err != nil {
			return clierr.UsageError("--node-cert: %w", err)
		}
		r.Name = id
		r.AnyName = false
	}
	if req.api.chainPEM == nil {
		r.APIKey, err = x509.MarshalPKIXPublicKey(req.api.tlsCert.PrivateKey.(crypto.Signer).Public())
	}
	return err
}

// loadOrCreatePair reads the supplied certificate and key for use, which is "node" or "api". If neither file is given,
// it returns a staged key with a self-signed certificate, for the region to certify.
func (j *joiner) loadOrCreatePair(use, certFile, keyFile string) (p keyPair, err error) {
	if certFile == "" && keyFile == "" {
		k, err := j.stagedKey(use)
		p.keyPEM = k.PEM
		if err == nil {
			p.tlsCert, err = join.SelfSigned(k.Signer)
		}
		return p, err
	}
	return readKeyPair(use, certFile, keyFile)
}

// sendRequest sends the join request and retries temporary errors for up to joinRetryTimeout. During each attempt the
// host listens on address, where its node will listen later.
func (j *joiner) sendRequest(ctx context.Context, req *joinRequest, address string) (*join.Response, error) {
	for deadline := time.Now().Add(joinRetryTimeout); ; {
		listener, err := transport.Listen("tcp", address)
		if err != nil {
			return nil, err
		}
		req.request.Time = time.Now()
		joining := join.Host{Certificate: req.node.tlsCert, Listener: listener, Dial: transport.Dial}
		response, err := joining.Send(ctx, j.token, req.request)
		if !errors.As(err, new(join.TemporaryError)) {
			return response, err
		}
		if time.Now().After(deadline) || wait.Sleep(ctx, time.Second, nil) != nil {
			return nil, clierr.Fail(clierr.ExitUnavailable, err)
		}
	}
}
