package cli

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// HostConfig returns the configuration of this host's node, the first in NodeDirs. Error: fs.ErrNotExist.
func HostConfig() (path string, err error) {
	for _, dir := range NodeDirs() {
		path, err = ConfigIn(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return path, err
}

// host is this host's node, as a client needs it.
type host struct {
	config.Config
	path string // of the configuration
	ca   []byte // PEM; empty without TLS
}

// findHost reads this host's node; nil if it has none.
func findHost() (*host, error) {
	path, err := HostConfig()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, hostError(err)
	}
	loaded, err := config.Load(config.Options{File: path})
	if err != nil {
		return nil, hostError(err)
	}
	h := &host{Config: loaded.Config, path: path}
	h.ca, err = authorityOf(h.Listen.API)
	if err != nil {
		return nil, hostError(err)
	}
	return h, nil
}

// authorityOf is what vouches for a listener. Where no authority is named that is its certificate, without the
// chain: a public authority in there would vouch for strangers.
func authorityOf(api config.APIListener) ([]byte, error) {
	if api.Address == "" {
		return nil, nil
	}
	path := cmp.Or(api.TLS.CA, api.TLS.Cert)
	text, err := textfile.ReadFile(path, bounded.Settings)
	if err != nil {
		return nil, err
	}
	found := certificates(text)
	switch {
	case len(found) == 0:
		return nil, fmt.Errorf("%s holds no PEM certificate", path)
	case api.TLS.CA == "":
		return found[0], nil
	}
	return text, nil
}

// certificates are those of a PEM file, each in PEM, without a key that may lie among them.
func certificates(text []byte) (all [][]byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			all = append(all, pem.EncodeToMemory(block))
		}
	}
	return all
}

func hostError(err error) error {
	if closed, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrPermission) {
		return Fail(ExitDenied, fmt.Errorf("you may not read %s, of this host's node: run this with sudo, or give --endpoint, --ca and an access key (--access-key-id)", closed.Path))
	}
	return UsageError("this host's node: %w", err)
}

// findLocal finds what is called when no endpoint is named: the node in MERIDIAN_DIR, the dev instance, or the node in
// a default folder. It returns one of the two.
func findLocal() (*host, *ReadyFile, error) {
	dir := firstEnv(DirVariable)
	if dir != "" {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil, nil, UsageError("%s names %s, which is not there: name the --dir of meridian init or join", DirVariable, dir)
		}
		if h, err := findHost(); h != nil || err != nil {
			return h, nil, err
		}
	}
	switch dev, err := ReadDevFile(); {
	case err == nil, errors.Is(err, errDevDied):
		return nil, dev, err
	case !errors.Is(err, fs.ErrNotExist):
		return nil, nil, fmt.Errorf("the dev instance's file: %w", err)
	}
	if h, err := findHost(); h != nil || err != nil {
		return h, nil, err
	}
	return nil, nil, UsageError("%w: give --endpoint or MERIDIAN_ENDPOINT, or start one here: meridian dev. There is no node in %s", ErrNoEndpoint, strings.Join(NodeDirs(), " or "))
}

// ErrNoEndpoint says that nothing names a region to call.
var ErrNoEndpoint = errors.New("no endpoint")

// useHost makes this host's node the target.
func (t *Target) useHost(h *host) {
	t.host, t.Endpoints, t.CA = h, []string{h.Endpoint()}, h.ca
	t.Known = &ReadyRegion{
		ID: h.Region.ID, Account: h.Region.Account, Endpoints: t.Endpoints,
		Nodes: []ReadyNode{{ID: h.Node.ID, Endpoint: h.Endpoint(), Ops: h.OpsURL(), Data: h.Node.Data}},
	}
}

// OnHost says that the target is this host's node, found by its folder.
func (t *Target) OnHost() bool { return t.host != nil }

// HostNode returns the configuration of this host's node. The target must be OnHost.
func (t *Target) HostNode() *config.Config { return &t.host.Config }

// signAs takes the host's access key, and with it trusts nobody but whom the host's authority vouches for.
func (t *Target) signAs(h *host) error {
	secret, err := h.Access.Root.Secret.Read(os.LookupEnv)
	if err != nil {
		return hostError(err)
	}
	t.AccessKeyID = h.Access.Root.ID
	t.Secret = secret
	t.KeySource = h.path
	t.CA = h.ca
	t.OnlyCA = true
	return nil
}

// borrowKey signs as this host for endpoints that were named without an access key, unless they are plainly not of
// its region. Error: ErrNoAccessKey.
func (t *Target) borrowKey() error {
	if slices.ContainsFunc(t.Endpoints, WithoutTLS) {
		return ErrNoAccessKey
	}
	h, err := findHost()
	if err != nil {
		return err
	}
	if h == nil || len(t.CA) > 0 && !bytes.Equal(t.CA, h.ca) {
		return ErrNoAccessKey
	}
	return t.signAs(h)
}

// borrowCA trusts this host's authority for endpoints that were named without one.
func (t *Target) borrowCA() {
	if h, err := findHost(); err == nil && h != nil { // who brings endpoint and key needs no right to the folder
		t.CA = h.ca
	}
}
