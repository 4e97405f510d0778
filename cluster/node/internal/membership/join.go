package membership

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/roster"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/clockguard"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/seal"
)

// JoinServer serves hosts that ask to join the region (see package join). It runs all checks before it consumes a use
// of the token.
type JoinServer struct {
	membership *Membership
	cfg        *Config
	build      string
	settings   func(withRootKey bool) (join.Settings, error)
}

// NewJoinServer returns a JoinServer that adds nodes through m. build names this node's build in error messages.
// settings returns the settings that a new node receives, and may be nil.
func NewJoinServer(m *Membership, build string, settings func(withRootKey bool) (join.Settings, error)) *JoinServer {
	return &JoinServer{membership: m, cfg: &m.cfg, build: build, settings: settings}
}

// joinRequest is a request to join, with the TLS certificates that the host presented.
type joinRequest struct {
	join.Request
	certificates []*x509.Certificate
	skew         time.Duration // how far the host's clock is ahead of this node's
	// verifier identifies the join secret that the host has proved. It is nil for a host with a token.
	verifier      joinsecret.Verifier
	getsSharedKey bool   // the host is sent this node's shared key
	sharedKeyID   string // the holder with which the host opens a keyring of format 2, unless that is its node key
}

// key returns the fingerprint of the host's public key.
func (a *joinRequest) key() []byte { return authority.Fingerprint(a.certificates[0]) }

// Serve reads one request from conn and writes the response. It returns the reason for a rejection too.
func (j *JoinServer) Serve(ctx context.Context, conn *tls.Conn) error {
	a := &joinRequest{certificates: conn.ConnectionState().PeerCertificates}
	if err := json.NewDecoder(conn).Decode(&a.Request); err != nil {
		return err
	}
	a.skew = a.Time.Sub(j.cfg.Now())
	ctx, cancel := context.WithTimeout(ctx, join.ResponseTimeout)
	defer cancel()
	var response *join.Response
	proof, err := j.authenticate(a, conn)
	switch {
	case err != nil:
		response = &join.Response{Refusal: "the join secret is not accepted"}
	case a.Query:
		response = &join.Response{Status: &join.PeerStatus{
			State: join.Member, Region: j.cfg.Region, Account: j.cfg.Account, Identity: j.cfg.Members.Identity(),
		}}
	default:
		response, err = j.respond(ctx, a)
	}
	response.Proof = proof
	errDeadline := conn.SetWriteDeadline(time.Now().Add(join.ResponseTimeout))
	return cmp.Or(errDeadline, json.NewEncoder(conn).Encode(response), err)
}

// authenticate checks the host's proof against this node's own copy of the join secret, sets a.verifier, and returns
// the proof for the response. For a host that joins with a token it does nothing.
func (j *JoinServer) authenticate(a *joinRequest, conn *tls.Conn) (proof []byte, err error) {
	if a.Proof == nil && !a.Query {
		return nil, nil
	}
	if j.cfg.JoinSecret == nil {
		return nil, errors.New("the host uses a join secret, but this node was started without one")
	}
	secret, err := j.cfg.JoinSecret()
	if err != nil {
		return nil, err
	}
	proof, ok := join.Authenticate(secret, &a.Request, conn)
	if !ok {
		return nil, errors.New("the host has a different join secret")
	}
	a.verifier = secret.Verifier()
	return proof, nil
}

// respond admits the host, or returns both an error and the response that explains it. A rejection by the membership
// rules is final unless it is a retryable one; any other error is reported to the host as temporary.
func (j *JoinServer) respond(ctx context.Context, a *joinRequest) (*join.Response, error) {
	response, err := j.admit(ctx, a)
	if err == nil {
		j.cfg.Logger.Info(
			"a node is joining", "member", response.Node, "address", a.Address, "root_key_sent", a.getsSharedKey,
		)
		return response, nil
	}
	if rejection, ok := errors.AsType[*roster.RejectedError](err); ok {
		return &join.Response{Refusal: rejection.Text, Passing: errors.As(err, new(retryable))}, err
	}
	reason := err.Error()
	advice := "check `meridian status` there"
	if a.verifier == nil {
		advice += ", then run the same command again to resume"
	} else if obstacle := j.obstacle(err); obstacle != "" {
		reason = obstacle
		advice += j.lostQuorumAdvice(a)
	}
	text := fmt.Sprintf("%s cannot accept a join now (%s): %s", j.cfg.NodeID, reason, advice)
	return &join.Response{Passing: true, Refusal: text}, err
}

// obstacle says why this node has no leader, or returns "" if err has another cause. The text has no durations, because
// a waiting host prints each new text.
func (j *JoinServer) obstacle(err error) string {
	switch {
	case errors.Is(err, errStarting):
		return strings.TrimPrefix(j.cfg.Life.Phase(), "waiting: ")
	case errors.Is(err, nodeerr.ErrUnavailable):
		return "it cannot reach a leader"
	}
	return ""
}

// lostQuorumAdvice returns a sentence on what to do if no leader can be elected any more. While the region is forming,
// only the loss of a node's data leads to that, so a host that has not lost any gets no advice.
func (j *JoinServer) lostQuorumAdvice(a *joinRequest) string {
	if forming, _ := j.membership.formingReason(); forming == "" { // after an error, the general advice is enough
		return ". If too many voters have lost their data, stop that node and run `meridian recover` there"
	}
	for _, m := range j.cfg.Members.All() {
		if m.Address == a.Address && !bytes.Equal(j.cfg.Members.Key(m.ID), a.key()) {
			return ". This host has lost the data of " + m.ID + " while the region was forming. If the region has " +
				"never served and this lasts, delete the data of all hosts"
		}
	}
	return ""
}

var errStarting = errors.New("the node is starting")

// retryable marks a rejection that may end without any change on the joining host.
type retryable struct{ error }

func (r retryable) Unwrap() error { return r.error }

// retryIfUnattended marks err as retryable for a host with the join secret, which no operator will start again.
func (a *joinRequest) retryIfUnattended(err error) error {
	if err == nil || a.verifier == nil {
		return err
	}
	return retryable{err}
}

// checkCredential returns an error unless the region accepts the host's join secret or token. For a token, it replaces
// a.Secret with its digest.
func (j *JoinServer) checkCredential(s *View, a *joinRequest) (err error) {
	if a.verifier != nil {
		if forming, err := j.membership.formingReason(); s.Revision == 0 && (forming != "" || err != nil) {
			return cmp.Or(err, errors.New("the region is being created")) // and does not know its secret yet
		}
		return a.retryIfUnattended(s.CheckJoinSecret(a.verifier))
	}
	a.Secret, err = j.membership.tokenDigest(a.Secret)
	if err == nil {
		_, err = s.Token(a.Secret, a.key())
	}
	return err
}

// addTo adds the host to the desired membership in s, and returns its node id.
func (a *joinRequest) addTo(s *View) (string, error) {
	if a.verifier == nil {
		return s.Admit(a.Application, a.key())
	}
	id, err := s.AdmitWithSecret(a.Application, a.verifier, a.key())
	return id, a.retryIfUnattended(err)
}

// admit validates a request, adds the host to the desired membership, and waits until the leader has added it to Raft's
// configuration. If that wait fails, the host stays in the desired membership.
func (j *JoinServer) admit(ctx context.Context, a *joinRequest) (response *join.Response, err error) {
	if !j.cfg.Life.Running.Load() {
		return nil, errStarting
	}
	s, err := j.membership.readSurvey(ctx)
	if err == nil {
		// The credential is checked first, so that a caller without one learns nothing and cannot make this node dial
		// an address.
		err = j.checkCredential(s, a)
	}
	if err == nil {
		err = j.checkHost(ctx, a)
	}
	if err != nil {
		return nil, err
	}
	err = j.membership.edit(ctx, false, func(s *View) error {
		j.membership.addStatuses(ctx, s)
		id, err := a.addTo(s)
		if err == nil {
			response, err = j.buildResponse(s, a, id)
		}
		return err
	})
	if err == nil {
		err = j.admitToKeyring(ctx, a, response)
	}
	for err == nil && !j.cfg.Members.Has(response.Node) {
		if wait.Sleep(ctx, j.cfg.LeaseMargin, nil) != nil {
			err = errors.New("no leader added the node in time")
		}
	}
	if err != nil {
		return nil, err
	}
	response.Book = j.cfg.Members.Marshal()
	return response, nil
}

// checkHost rejects a host that could not work as a member, because of its name, address, clock, build or root key, or
// because this node cannot reach it.
func (j *JoinServer) checkHost(ctx context.Context, a *joinRequest) error {
	region, _, err := j.cfg.Store.Region()
	if err != nil {
		return err
	}
	_, _, malformed := net.SplitHostPort(a.Address)
	switch {
	case malformed != nil || !settings.ValidNodeID(a.Name):
		return roster.Reject("%q at %q is not a valid node id and HOST:PORT: pass --name and --address", a.Name, a.Address)
	case a.skew.Abs() > clockguard.Tolerance:
		return roster.Reject(
			"this host's clock differs by %v from the clock of %s, and the limit is %v: correct the wrong clock "+
				"(timedatectl set-ntp true)",
			a.skew.Round(time.Second), j.cfg.NodeID, clockguard.Tolerance,
		)
	case a.Level < region.FeatureLevel:
		return roster.Reject(
			"this build supports feature level %d, but the region is at %d: install the build that %s runs, %s",
			a.Level, region.FeatureLevel, j.cfg.NodeID, j.build,
		)
	case a.RootKey != "" &&
		!slices.ContainsFunc(region.Keyrings, func(k store.WrappedKeyring) bool { return k.KeyID == a.RootKey }):
		return roster.Reject("--root-key is not the root key of %s, or the region has removed that key: omit the "+
			"flag, or copy root.key from a member", j.cfg.Region)
	}
	if err := j.chooseKey(ctx, a, region); err != nil {
		return err
	}
	if err := j.cfg.Transport.VerifyJoinerAddress(ctx, a.Address, a.key()); err != nil {
		reason, _ := transport.Explain(err)
		return a.retryIfUnattended(roster.Reject(
			"this host can reach %s, but %[1]s cannot reach this host at %s (%s): open that port to the other nodes, "+
				"or pass the correct --address",
			j.cfg.NodeID, a.Address, reason,
		))
	}
	return nil
}

// chooseKey decides how the host will open the keyring: with the shared key that it has, with this node's shared key,
// or with its own node key.
func (j *JoinServer) chooseKey(ctx context.Context, a *joinRequest, region store.Region) error {
	if region.Keyring.Generation == 0 {
		if a.RootKey != "" {
			return nil
		}
		a.getsSharedKey = true
		return j.cfg.Keys.TryRootKey(ctx) // the file that the host receives must still hold the right key
	}
	own, _ := seal.HolderOf(j.cfg.Keys.Host().Seal) // without a readable key, the host's node key is used
	kind, err := j.cfg.Custody.KindOf(cmp.Or(a.RootKey, own.KeyID))
	switch {
	case err != nil:
		return err
	case kind == protocol.HolderShared:
		a.getsSharedKey = a.RootKey == ""
		a.sharedKeyID = cmp.Or(a.RootKey, own.KeyID)
	case a.RootKey != "":
		return roster.Reject("--root-key is a %s key, which must not be installed on this host: join without it", kind)
	case a.NodeKey == nil || a.NodeKey.Check() != nil:
		return roster.Reject("%s has no shared key, and the host has sent no valid node key", j.cfg.Region)
	}
	return nil
}

// admitToKeyring carries out the decision of chooseKey, once the desired membership lists the host.
func (j *JoinServer) admitToKeyring(ctx context.Context, a *joinRequest, response *join.Response) error {
	switch {
	case a.sharedKeyID != "":
		return j.cfg.Custody.AdmitWithSharedKey(ctx, response.Node, a.sharedKeyID)
	case a.RootKey != "" || a.getsSharedKey:
		return nil
	}
	response.NodeKeyAdded = true
	return j.cfg.Custody.AddNodeKey(ctx, response.Node, *a.NodeKey)
}

// buildResponse returns the certificates and settings for a new node. The caller adds the list of members.
func (j *JoinServer) buildResponse(s *View, a *joinRequest, id string) (*join.Response, error) {
	response := &join.Response{Node: id, Forming: s.Forming(), Replaces: s.EnsureSpec(id).Replaces}
	var errNode, errAPI, errSettings error
	response.Nodes, errNode = j.nodeCertificate(s, a, id)
	response.API, errAPI = j.apiCertificate(s, a, id)
	if j.settings != nil {
		response.Settings, errSettings = j.settings(a.getsSharedKey)
	}
	return response, cmp.Or(errNode, errAPI, errSettings)
}

// ImportCAHint ends the messages about a region that has no CA.
const ImportCAHint = "or import the CA first: meridian cluster authority import"

// nodeCertificate issues the new node's cluster certificate. If the region has no CA for nodes, it verifies the
// certificate that the host presented instead.
func (j *JoinServer) nodeCertificate(s *View, a *joinRequest, id string) (join.Issued, error) {
	if s.Nodes != nil {
		return j.cfg.Certificates.Issue(s.Roster, authority.Nodes, authority.Subject{
			Key:    a.certificates[0].PublicKey,
			Node:   id,
			Region: j.cfg.Region,
		})
	}
	if len(a.certificates[0].URIs) == 0 {
		return join.Issued{}, roster.Reject(
			"%s was formed manually and does not issue certificates: pass --node-cert, --node-key, --api-cert and --api-key, %s",
			j.cfg.Region, ImportCAHint,
		)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		if named, err := j.cfg.Transport.Identify(a.certificates, usage); named != id {
			return join.Issued{}, roster.Reject(
				"--node-cert is not valid for node %s of %s (%v): have it issued in the same way as the members' certificates",
				id, j.cfg.Region, cmp.Or(err, errors.New("it names "+named)),
			)
		}
	}
	return join.Issued{Trusted: authority.Encode(j.cfg.Transport.TrustedCAs()...)}, nil
}

// apiCertificate issues the new node's API certificate, unless the host brings its own.
func (j *JoinServer) apiCertificate(s *View, a *joinRequest, id string) (join.Issued, error) {
	switch {
	case a.APIKey == nil:
		return certs.ForExternalCert(s.Api)
	case s.Api == nil:
		return join.Issued{}, roster.Reject(
			"%s does not issue API certificates: pass --api-cert and --api-key, %s", j.cfg.Region, ImportCAHint,
		)
	}
	key, err := x509.ParsePKIXPublicKey(a.APIKey)
	if err != nil {
		return join.Issued{}, roster.Reject("cannot read the key for the API certificate: %v", err)
	}
	return j.cfg.Certificates.Issue(s.Roster, authority.API, authority.Subject{Key: key, Node: id, Hosts: a.Hosts})
}
