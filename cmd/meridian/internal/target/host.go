package target

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// HostConfig returns the path of the configuration of this host's node, from the first of NodeDirs that has one. The
// error matches fs.ErrNotExist if there is none.
func HostConfig() (path string, err error) {
	for _, dir := range NodeDirs() {
		path, err = FindConfig(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return path, err
}

// hostNode holds what a client needs in order to call this host's node.
type hostNode struct {
	config.Config
	source string // where the configuration is, for messages
	ca     []byte // the API listener's CA in PEM, or empty without TLS
}

// loadHostNode loads the configuration and CA of this host's node. It returns nil if the host has no node.
func loadHostNode() (*hostNode, error) {
	cfg, path, err := LoadHostConfig()
	if cfg == nil {
		return nil, err
	}
	h := &hostNode{Config: *cfg, source: cmp.Or(path, "the environment of this host's node")}
	h.ca, err = listenerCA(h.Listen.API)
	if err != nil {
		return nil, hostError(err)
	}
	return h, nil
}

// listenerCA returns the PEM to trust for an API listener. If the listener has no configured CA, that is its leaf
// certificate without the chain, because trusting a public CA from the chain would also trust unrelated servers.
func listenerCA(api config.APIListener) ([]byte, error) {
	if api.Address == "" {
		return nil, nil
	}
	path := cmp.Or(api.TLS.CA, api.TLS.Cert)
	text, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	found := config.PEMCertificates(text)
	switch {
	case len(found) == 0:
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	case api.TLS.CA == "":
		return found[0], nil
	}
	return text, nil
}

// hostError explains a failure to read the files of this host's node.
func hostError(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrPermission) {
		return clierr.Fail(clierr.ExitDenied, fmt.Errorf("permission denied reading %s of this host's node: run the "+
			"command with sudo, or pass --endpoint, --ca and an access key (--access-key-id)", pathErr.Path))
	}
	return clierr.UsageError("this host's node: %w", err)
}

// findLocal finds the default target when no endpoint is given. It tries the node in MERIDIAN_DIR or in the
// environment, then the dev instance, then a node in a default directory. If MERIDIAN_DIR is set, nothing outside that
// directory is used. A dev file whose process has died ends the search with an error. On success, exactly one of the
// results is not nil.
func findLocal() (*hostNode, *ReadyFile, error) {
	if config.DefinesNode(os.Environ()) {
		h, err := loadHostNode()
		return h, nil, err
	}
	dir := firstEnv(DirVariable)
	if dir != "" {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil, nil, clierr.UsageError(
				"%s is set to %s, which does not exist: set it to the --dir of meridian init or join",
				DirVariable, dir)
		}
		if h, err := loadHostNode(); h != nil || err != nil {
			return h, nil, err
		}
	}
	switch dev, err := ReadDevFile(); {
	case err == nil && dir != "" && !dev.isKeptIn(dir):
		return nil, nil, clierr.UsageError("%s is set to %s, which contains no node: set it to the --dir of meridian "+
			"init or join, or unset it to use the dev instance", DirVariable, dir)
	case err == nil, errors.Is(err, ErrDevDied):
		return nil, dev, err
	case !errors.Is(err, fs.ErrNotExist):
		return nil, nil, fmt.Errorf("the dev instance's ready file: %w", err)
	}
	if h, err := loadHostNode(); h != nil || err != nil {
		return h, nil, err
	}
	return nil, nil, clierr.UsageError(
		"%w: pass --endpoint, set MERIDIAN_ENDPOINT, run meridian login, or start a local instance with meridian dev. "+
			"No node was found in %s",
		ErrNoEndpoint, strings.Join(NodeDirs(), " or "))
}

// ErrNoEndpoint means that no endpoint was given and none was found on this host.
var ErrNoEndpoint = errors.New("no endpoint")

// useHost makes this host's node the target.
func (t *Target) useHost(h *hostNode) {
	t.host = h
	t.EndpointSource = h.source
	t.Endpoints = []string{h.Endpoint()}
	t.CA = h.ca
	t.Known = &ReadyRegion{
		ID: h.Region.ID, Account: h.Region.Account, Endpoints: t.Endpoints,
		Nodes: []ReadyNode{{ID: h.Node.ID, Endpoint: h.Endpoint(), Ops: h.OpsURL(), Data: h.Node.Data}},
	}
}

// Advertised returns endpoints in the form in which other hosts use them: the local endpoint of this host's node is
// replaced by its outside address.
func (t *Target) Advertised(endpoints ...string) []string {
	endpoints = slices.Clone(endpoints)
	for i, e := range endpoints {
		if t.IsHostNode() && e == t.host.Endpoint() {
			endpoints[i] = t.host.AdvertisedEndpoint()
		}
	}
	return endpoints
}

// IsHostNode reports whether the target is this host's node and was found through its configuration.
func (t *Target) IsHostNode() bool { return t.host != nil }

// IsDev reports whether the target is a region of the running dev instance, and was found through its file.
func (t *Target) IsDev() bool { return t.File != nil && t.File.isDev }

// HostNode returns the configuration of this host's node. IsHostNode must be true.
func (t *Target) HostNode() *config.Config { return &t.host.Config }

// useHostCredentials signs with the root access key of this host's node. It then trusts only that node's CA, so that
// requests signed as root reach no other server.
func (t *Target) useHostCredentials(h *hostNode) error {
	secret, err := h.Access.Root.Secret.Read(os.LookupEnv)
	if err != nil {
		return hostError(err)
	}
	t.useAccessKey(h.Access.Root.ID, secret, h.source)
	t.hostCaller = hostCaller{region: h.Region.ID, account: h.Region.Account}
	t.CA = h.ca
	t.OnlyCA = true
	return nil
}

// fallBackToHostKey uses the credentials of this host's node for endpoints that were given without an access key. It
// returns ErrNoAccessKey if the host has no node, or if the endpoints lack TLS or have a different CA.
func (t *Target) fallBackToHostKey() error {
	if slices.ContainsFunc(t.Endpoints, LacksTLS) {
		return ErrNoAccessKey
	}
	h, err := loadHostNode()
	if err != nil {
		return err
	}
	if h == nil || len(t.CA) > 0 && !bytes.Equal(t.CA, h.ca) {
		return ErrNoAccessKey
	}
	return t.useHostCredentials(h)
}

// hostOfEndpoints returns this host's node if the target has that node's endpoint and CA, or else nil.
func (t *Target) hostOfEndpoints() *hostNode {
	h, _ := loadHostNode() // the search for credentials reports an error
	if h == nil || !slices.Contains(t.Endpoints, h.AdvertisedEndpoint()) {
		return nil
	}
	if trusted := JoinCAs(string(t.CA), ""); JoinCAs(trusted, string(h.ca)) != trusted {
		return nil
	}
	return h
}

// fallBackToHostCA trusts the CA of this host's node for endpoints that were given without a CA. It ignores errors,
// because a user with an endpoint and an access key needs no permission to read the node's directory.
func (t *Target) fallBackToHostCA() {
	if h, err := loadHostNode(); err == nil && h != nil {
		t.CA = h.ca
	}
}
