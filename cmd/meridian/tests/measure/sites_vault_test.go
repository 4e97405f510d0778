//go:build measure

package measure

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/cmd/meridian/tests/link"
)

// vaultRaftConfig is the format string of a node's Raft settings. Its arguments are the data directory, the node's id,
// the performance multiplier, and the addresses of its API and of the proxy in front of its cluster port.
const vaultRaftConfig = `
storage "raft" {
  path    = %q
  node_id = %q
  %s
}
api_addr     = "https://%s"
cluster_addr = "https://%s"
`

// vaultSites is a Vault cluster on Raft storage with one voter in each site.
type vaultSites struct {
	nodes     []*vaultServer
	clients   []*http.Client // for each site
	rootToken string
	token     string // has only vaultPolicy
}

// startVaultInSites starts a cluster whose leader is in site A, and does not wait for its other voters. A multiplier of
// 0 leaves performance_multiplier at its default.
func startVaultInSites(b *testing.B, multiplier int) *siteCluster {
	var tuning string
	if multiplier != 0 {
		tuning = fmt.Sprint("performance_multiplier = ", multiplier)
	}
	s := &vaultSites{}
	network := link.NewNetwork(b, link.InSites(threeSites...))
	var hosts link.Processes
	for host, site := range threeSites {
		v := newVaultServer(b)
		proxy := network.SharedProxy(hosts.Origin, host, v.clusterAddress)
		v.launch(fmt.Sprintf(vaultRaftConfig, v.dir, site, tuning, v.secure.Address, proxy))
		hosts.Add(v.pid)
		// Like Vault's own client, use HTTP/2, so that calls that hang cause no new connections.
		transport := &http.Transport{TLSClientConfig: v.secure.TLS, ForceAttemptHTTP2: true}
		b.Cleanup(transport.CloseIdleConnections)
		s.nodes = append(s.nodes, v)
		s.clients = append(s.clients, &http.Client{
			Transport: transport,
			Timeout:   sitesCallTimeout,
			// A redirect to the leader would bypass the link. A standby forwards calls instead whenever it can.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		})
	}
	first := s.nodes[link.A]
	unsealKey := first.initialize()
	s.rootToken = first.token
	harness.Retry(b, "waiting for Vault's leader", func() error {
		return s.send(b.Context(), link.A, http.MethodGet, "sys/health", "", nil, nil)
	})
	first.call("sys/mounts/notes", map[string]string{"type": "kv"}, nil)
	first.prepareTransit()
	s.token = first.token
	for _, v := range s.nodes[1:] {
		v.call("sys/storage/raft/join", map[string]string{"leader_api_addr": "http://" + first.address}, nil)
		v.call("sys/unseal", map[string]string{"key": unsealKey}, nil)
	}
	name := "Vault " + first.version
	if tuning != "" {
		name = "Vault, `" + tuning + "`"
	}
	return &siteCluster{siteCalls: s, name: name, network: network}
}

// send calls the node in a site over TLS, and decodes the response into result unless that is nil.
func (s *vaultSites) send(ctx context.Context, at link.Site, method, path, token string, body, result any) error {
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	url := "https://" + s.nodes[at].secure.Address + "/v1/" + path
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("X-Vault-Token", token)
	response, err := s.clients[at].Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode == http.StatusForbidden:
		return errRevoked
	case response.StatusCode != http.StatusOK && response.StatusCode != http.StatusNoContent:
		return fmt.Errorf("%s in site %v returned %s: %s", path, at, response.Status, text)
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}

func (s *vaultSites) encrypt(ctx context.Context, at link.Site) error {
	var response vaultResponse
	item := vaultItem{Plaintext: loadgen.RandomBase64(smallSize)}
	err := s.send(ctx, at, http.MethodPost, "transit/encrypt/application", s.token, item, &response)
	if err == nil && response.Data.Ciphertext == "" {
		return errors.New("the response has no ciphertext")
	}
	return err
}

// write stores a secret in another engine, so that it takes no lock that a transit call needs.
func (s *vaultSites) write(ctx context.Context, at link.Site) error {
	secret := map[string]string{"description": loadgen.RandomBase64(100)}
	return s.send(ctx, at, http.MethodPost, fmt.Sprint("notes/", rand.N(1000)), s.rootToken, secret, nil)
}

// setRevoked replaces the caller's policy, because a transit key cannot be disabled.
func (s *vaultSites) setRevoked(ctx context.Context, at link.Site, revoked bool) error {
	body := map[string]string{"policy": vaultPolicy}
	if revoked {
		body["policy"] = `path "transit/*" { capabilities = ["deny"] }`
	}
	return s.send(ctx, at, http.MethodPost, "sys/policies/acl/application", s.rootToken, body, nil)
}

// settledLeader fails unless all three nodes vote, and each has the log that the leader had a moment ago.
func (s *vaultSites) settledLeader(ctx context.Context) (link.Site, error) {
	type server struct {
		Leader bool
		Voter  bool
		ID     string `json:"node_id"`
	}
	var raft struct {
		Data struct{ Config struct{ Servers []server } }
	}
	if err := s.send(ctx, link.A, http.MethodGet, "sys/storage/raft/configuration", s.rootToken, nil, &raft); err != nil {
		return 0, err
	}
	voters := slices.DeleteFunc(raft.Data.Config.Servers, func(n server) bool { return !n.Voter })
	leader := slices.IndexFunc(threeSites, func(site link.Site) bool {
		return slices.Contains(voters, server{Leader: true, Voter: true, ID: site.String()})
	})
	if len(voters) != len(threeSites) || leader < 0 {
		return 0, fmt.Errorf("the voters are %+v; want three, with a leader", voters)
	}
	want, err := s.committedIndex(ctx, threeSites[leader])
	if err != nil {
		return 0, err
	}
	for _, site := range threeSites {
		if got, err := s.committedIndex(ctx, site); err != nil || got < want {
			return 0, errors.Join(fmt.Errorf("site %v is at index %d of %d", site, got, want), err)
		}
	}
	return threeSites[leader], nil
}

func (s *vaultSites) committedIndex(ctx context.Context, at link.Site) (uint64, error) {
	var status struct {
		Index uint64 `json:"raft_committed_index"`
	}
	err := s.send(ctx, at, http.MethodGet, "sys/leader", "", nil, &status)
	return status.Index, err
}
