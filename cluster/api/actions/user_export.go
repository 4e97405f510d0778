package actions

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// exportUser encrypts a user with its access keys and policies for another region. It is a write, so the bundle is
// returned only after the user's record says where the access keys went.
func exportUser(c *Call, v *store.View, set *storepb.SetUser) error {
	public, err := c.pinnedTransportKey(v)
	if err != nil {
		return err
	}
	p := &storepb.Parcel{Account: c.service.cfg.Account, MadeMs: c.Arrived.UnixMilli(), User: proto.CloneOf(set.User), WithAccessKeys: isTrue(c.param(paramWithKeys))}
	defer wipeBundle(p)
	// The history of transfers is specific to this region, and an older build would reject it.
	p.User.Transfers = nil
	p.User.Detached = nil
	if hasLevel(v, store.PolicyLevel) {
		set.User.TransferWith(c.param(paramTo))
	}
	if err := cmp.Or(c.exportAccessKeys(p, set.User), exportPolicies(v, p)); err != nil {
		return err
	}
	plaintext, err := proto.Marshal(p)
	defer clear(plaintext)
	if err != nil {
		return err
	}
	if len(plaintext) > batch.MaxBytes/2 {
		return wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "the keys that the user's policies name have too many aliases to travel with them")
	}
	message, err := public.Seal(crypto.Journey{From: c.service.cfg.RegionID, To: c.param(paramTo), Version: c.transportVersion(), Purpose: crypto.CarriesUser}, plaintext)
	c.Response.Base64("Parcel", message)
	return err
}

// pinnedTransportKey parses the request's public transport key, and requires that it is pinned. Users' secrets go only
// to pinned keys, regardless of the setting export.allow.
func (c *Call) pinnedTransportKey(v *store.View) (*crypto.TransportPublic, error) {
	b, err := c.readBase64(paramTransportKey)
	if err != nil {
		return nil, err
	}
	public, err := crypto.ParseTransportPublic(b)
	if err != nil {
		return nil, wire.Invalid(paramTransportKey, "it is not the public half of a transport key")
	}
	to := c.param(paramTo)
	hash := public.Fingerprint()
	peers := c.service.peers.Load()
	trusted, err := v.TrustedRegions()
	pins := func(r *storepb.TrustedRegion) bool { return r.Id == to && [sha256.Size]byte(r.TransportKey) == hash }
	isConfigured := slices.Contains(peers.Regions, to) && slices.Contains(peers.Pinned, hash)
	if err == nil && !slices.ContainsFunc(trusted, pins) && !isConfigured {
		err = wire.NewError(protocol.CodeForbiddenExportNotAllowed)
	}
	return public, err
}

// exportAccessKeys adds the secrets of the user's access keys to the bundle, if they are requested, and records the
// destination in u.
func (c *Call) exportAccessKeys(p *storepb.Parcel, u *storepb.User) (err error) {
	if !p.WithAccessKeys {
		p.User.AccessKeys = nil
		return nil
	}
	p.Secrets = map[string][]byte{}
	for i, k := range u.AccessKeys {
		p.Secrets[k.Id], err = c.service.cfg.Backend.Unwrap(crypto.AccessKeyOf(c.service.cfg.RegionID, u.Id, k.Id), k.Wrapped)
		if err != nil {
			return err
		}
		p.User.AccessKeys[i].Wrapped = nil
		if !slices.Contains(k.ExportedTo, c.param(paramTo)) {
			k.ExportedTo = append(k.ExportedTo, c.param(paramTo))
		}
	}
	return nil
}

func wipeBundle(p *storepb.Parcel) {
	for _, secret := range p.Secrets {
		clear(secret)
	}
}

// exportPolicies adds the default version of each of the user's custom policies, and the aliases of the keys that they
// name.
func exportPolicies(v *store.View, p *storepb.Parcel) error {
	p.Aliases = map[string]*storepb.Aliases{}
	for _, a := range p.User.Policies {
		if a.System {
			continue
		}
		named, err := loadPolicy(v, a.Name, false)
		if err != nil {
			return err
		}
		named.Versions = []*storepb.PolicyVersion{named.Default()}
		named.ImportedRevision = 0
		p.Policies = append(p.Policies, named)
		compiled, err := v.AttachedPolicy(a.Name)
		if err == nil {
			err = exportAliases(v, p, compiled)
		}
		if err != nil {
			return err
		}
	}
	return listKeyPolicies(v, p)
}

// listKeyPolicies counts the key policies that allow or deny the user something, and lists the first few. Key policies
// are not exported, so the import warns about them.
func listKeyPolicies(v *store.View, p *storepb.Parcel) error {
	const named = 10
	keys, err := v.KeysWithJudgedPolicy()
	for _, id := range keys {
		terms, err := v.Terms(id)
		if err != nil {
			return err
		}
		if terms.Policy.IsFor(p.User.Id) || terms.Policy.DeniesName(p.User.Name) {
			p.KeyPolicyCount++
			if p.KeyPolicyCount <= named {
				p.KeyPolicies = append(p.KeyPolicies, id.String())
			}
		}
	}
	return err
}

// exportAliases adds the aliases of each key that a policy names. The destination uses them to find its corresponding
// keys.
func exportAliases(v *store.View, p *storepb.Parcel, compiled *policy.Policy) error {
	for _, resource := range compiled.Resources() {
		_, id, _, named := cutKeyID(resource)
		if !named {
			continue
		}
		if _, err := v.Key(id); errors.Is(err, store.ErrKeyNotFound) {
			continue
		}
		aliases, _, err := v.AliasesOf(id, 0, math.MaxInt32)
		if err != nil {
			return err
		}
		names := new(storepb.Aliases)
		for _, a := range aliases {
			names.Names = append(names.Names, a.Name)
		}
		p.Aliases[id.String()] = names
	}
	return nil
}
