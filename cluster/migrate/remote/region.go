package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Region is the client for a source or destination that has Meridian's API. It is safe for concurrent use.
type Region struct {
	*Service
	// NativeKeyRef, if not nil, converts a key's AWS ARN to the form that the region accepts.
	NativeKeyRef func(ctx context.Context, arn string) (string, error)

	isMeridian bool                       // set by Identify
	clients    []*client.Client           // one per node
	shared     boundedCache[string, bool] // the ids of the described keys that are paired or have been replicated
}

// NewRegion returns a Region with a separate client for each endpoint in cfg.
func NewRegion(id string, cfg client.Config) (*Region, error) {
	r := &Region{Service: NewService(id, cfg.Endpoints...)}
	for _, endpoint := range cfg.Endpoints {
		nodeCfg := cfg
		nodeCfg.Endpoints = []string{endpoint}
		nodeCfg.HasOthers = len(cfg.Endpoints) > 1
		c, err := client.New(nodeCfg)
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, c)
	}
	if len(r.clients) == 0 {
		return nil, errors.New("no endpoint")
	}
	return r, nil
}

// Close closes idle connections.
func (r *Region) Close() {
	for _, c := range r.clients {
		c.Close()
	}
}

// Call calls an action that is safe to repeat, with the retries of [Service.Retry]. If the region rejects the request,
// Call returns a [*client.Error] inside a [*RegionError]. The response body may contain a plaintext, so it is wiped
// after decoding.
func (r *Region) Call(ctx context.Context, action string, params map[string]string, out any) error {
	return r.retry(ctx, func(c *client.Client) (client.Response, error) {
		resp, err := c.Call(ctx, action, params, out)
		clear(resp.Body)
		return resp, err
	})
}

// CallExtension is like Call for an action that only Meridian has.
func (r *Region) CallExtension(ctx context.Context, action string, params map[string]string, out any) error {
	return r.retry(ctx, func(c *client.Client) (client.Response, error) { return c.CallMeridian(ctx, action, params, out) })
}

// CallRows is like Call for a batch action. It sends rows as the request body and returns the response body, which it
// does not wipe.
func (r *Region) CallRows(
	ctx context.Context, action string, params map[string]string, rows []byte,
) (body []byte, err error) {
	err = r.retry(ctx, func(c *client.Client) (client.Response, error) {
		resp, err := c.CallRows(ctx, action, params, rows)
		body = resp.Body
		return resp, err
	})
	return body, err
}

// retry repeats call on the region's nodes, as [Service.Retry] describes.
func (r *Region) retry(ctx context.Context, call func(*client.Client) (client.Response, error)) error {
	return r.Retry(ctx, func(node int) (string, error) {
		resp, err := call(r.clients[node])
		return resp.RequestID, err
	})
}

// Key holds the attributes of a key that a migration needs.
type Key struct {
	ID    string
	State string
	Spec  string
	Usage string
	Names []string // id and aliases

	isReplicated bool // the key has ever been replicated, so the region also decrypts other regions' ciphertexts
	isImported   bool
	primary      string // the id of the version that encrypts
}

// Key looks up the key with the given id, ARN or alias, and lists its aliases.
func (r *Region) Key(ctx context.Context, name string) (Key, error) {
	k, err := r.describeKey(ctx, name)
	if err != nil {
		return Key{}, err
	}
	aliases, err := r.listAliases(ctx, k.ID)
	k.Names = append(k.Names, aliases...)
	return k, err
}

// describeKey is like Key but does not list the aliases.
func (r *Region) describeKey(ctx context.Context, name string) (_ Key, err error) {
	if r.NativeKeyRef != nil && r.isMeridian && strings.HasPrefix(name, "arn:") {
		name, err = r.NativeKeyRef(ctx, name)
		if err != nil {
			return Key{}, err
		}
	}
	return r.callDescribeKey(ctx, map[string]string{"KeyId": name})
}

// probeKey is describeKey for a lookup that the migration can do without. The region must run Meridian.
func (r *Region) probeKey(ctx context.Context, name string) (Key, error) {
	return r.callDescribeKey(ctx, map[string]string{"KeyId": name, protocol.ParamProbe: "true"})
}

func (r *Region) callDescribeKey(ctx context.Context, params map[string]string) (Key, error) {
	var described struct {
		KeyMetadata struct {
			KeyId, KeyState, KeySpec, KeyUsage, Origin string
			PrimaryKeyVersion                          string
			MultiRegion                                *struct{}
			Pairing                                    *struct{ Local bool }
		}
	}
	err := r.Call(ctx, protocol.ActionDescribeKey, params, &described)
	m := described.KeyMetadata
	k := Key{ID: m.KeyId, State: m.KeyState, Spec: m.KeySpec, Usage: m.KeyUsage, Names: []string{m.KeyId}}
	k.isReplicated = m.MultiRegion != nil
	k.primary = m.PrimaryKeyVersion
	k.isImported = m.Origin == "EXTERNAL"
	if k.isReplicated || m.Pairing != nil && !m.Pairing.Local {
		r.shared.put(k.ID, true)
	}
	return k, err
}

// IsShared reports whether a key that has been looked up, as every destination key is, may have other regions.
func (r *Region) IsShared(id string) bool {
	isShared, _ := r.shared.get(id)
	return isShared
}

// IsMeridian reports whether [Region.Identify] has found Meridian.
func (r *Region) IsMeridian() bool { return r.isMeridian }

// listAliases returns all aliases of the key with the given id.
func (r *Region) listAliases(ctx context.Context, id string) (names []string, err error) {
	for page := 1; page <= maxAliasPages; page++ {
		var listed struct {
			Aliases struct {
				Alias []struct{ AliasName string }
			}
			TotalCount int
		}
		params := map[string]string{"KeyId": id, "PageNumber": fmt.Sprint(page), "PageSize": "100"}
		if err := r.Call(ctx, protocol.ActionListAliasesByKeyId, params, &listed); err != nil {
			return nil, err
		}
		for _, alias := range listed.Aliases.Alias {
			names = append(names, alias.AliasName)
		}
		if len(listed.Aliases.Alias) == 0 || len(names) >= listed.TotalCount {
			return names, nil
		}
	}
	return nil, fmt.Errorf("%s: the alias list of key %s has too many pages", r.ID, id)
}

// maxAliasPages limits the pages of 100 aliases that are fetched for one key.
const maxAliasPages = 2000

// contextParam encodes an encryption context as an API parameter. An empty context gives an empty string.
func contextParam(c crypto.Context) string {
	if c.Empty() {
		return ""
	}
	return rowfile.ContextJSON(c)
}

// KeyIDs resolves key names to a set of ids. An id is not looked up, so the caller can name a key that has been
// deleted.
func (r *Region) KeyIDs(ctx context.Context, names []string) (map[string]bool, error) {
	ids := map[string]bool{}
	for _, name := range names {
		if id, ok := crypto.ParseKeyID(name); ok {
			ids[id.String()] = true
			continue
		}
		k, err := r.Key(ctx, name)
		if err != nil {
			return nil, err
		}
		ids[k.ID] = true
	}
	return ids, nil
}
