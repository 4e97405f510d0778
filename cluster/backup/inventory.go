package backup

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"meridian/store"
	"meridian/store/storepb"
)

// Item is one object in a state, or one property of an object, with a short value by which two states are compared.
type Item struct {
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	Value string `json:"value"`
	// Parent is the kind and name of the item that this item belongs to. If one side of a comparison lacks the parent,
	// its children are not listed separately.
	Parent string `json:"of,omitempty"`
}

// The kinds of items that are referred to in more than one place.
const (
	kindUser            = "user"
	kindAccessKey       = "access key"
	kindAccessKeyStatus = "access key status"
	kindTrust           = "trust"
	kindGrant           = "grant"
	kindIssuer          = "issuer"
	kindTrustedRegion   = "trusted region"
	kindLink            = "link"
	kindPartner         = "partner"
	kindCA              = "CA"
)

func (i Item) id() string { return i.Kind + " " + i.Name }

// Inventory is the items that control access: users, access keys, trusts, issuers, policies, trusted regions, links,
// the partner and CAs. The [RevocationList] includes it, so that a restore can report which changes it undoes.
type Inventory []Item

// InventoryOf returns the inventory of a state.
func InventoryOf(v *store.View) (Inventory, error) {
	users, errUsers := v.Users("", math.MaxInt)
	policies, errPolicies := v.NamedPolicies("", math.MaxInt)
	keyPolicies, errKeyPolicies := v.KeyPolicies()
	trusted, errTrusted := v.TrustedRegions()
	membership, errMembership := v.DesiredMembership()
	pair, errPair := v.Pair()
	issuers, errIssuers := v.Issuers()
	err := errors.Join(errUsers, errPolicies, errKeyPolicies, errTrusted, errMembership, errPair, errIssuers)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(
		inventoryItems(membership), inventoryItems(&storepb.TrustRecord{Regions: trusted}), inventoryItems(pair))
	for _, u := range users {
		all = append(all, inventoryItems(u)...)
	}
	for _, p := range policies {
		all = append(all, inventoryItems(p)...)
	}
	for _, i := range issuers {
		all = append(all, inventoryItems(i)...)
	}
	for _, p := range keyPolicies {
		all = append(all, inventoryItems(p)...)
	}
	return append(Inventory{}, all...), nil
}

// Trust returns the trusted regions and the CAs.
func (inv Inventory) Trust() []Item {
	return slices.DeleteFunc(slices.Clone(inv), func(i Item) bool {
		return i.Kind != kindTrustedRegion && i.Kind != kindCA
	})
}

// inventoryItems returns the items of a decoded record that belong to the inventory.
func inventoryItems(decoded any) (items []Item) {
	switch it := decoded.(type) {
	case *storepb.User:
		return userItems(it)
	case *storepb.NamedPolicy:
		policy := Item{Kind: "policy", Name: it.Name, Value: fmt.Sprint("v", it.DefaultVersion)}
		return []Item{policy, {"policy document", it.Name, digest(it.Default().GetDocument()), policy.id()}}
	case *storepb.Issuer:
		if !it.Removed {
			return []Item{{Kind: kindIssuer, Name: it.Name + " " + it.Id, Value: "keys " + digestOfKeys(it.KeySet)}}
		}
	case store.KeyPolicy:
		return []Item{{"key policy", it.KeyID.String(), digest(it.Document), "key " + it.KeyID.String()}}
	case *storepb.TrustRecord:
		for _, r := range it.Regions {
			value := strings.Join(r.Endpoints, ",") + " " + digest(string(r.TransportKey)+r.Ca)
			trusted := Item{Kind: kindTrustedRegion, Name: r.Id, Value: value}
			items = append(items, trusted)
			if r.Link != nil {
				items = append(items, Item{kindLink, r.Id, digest(string(r.Link.Wrapped)), trusted.id()})
			}
		}
	case *storepb.Pair:
		if it.Exists() {
			return []Item{{Kind: kindPartner, Name: it.Partner, Value: "paired"}}
		}
	case *storepb.Roster:
		if chain := it.GetApi().GetChain(); chain != nil {
			items = append(items, Item{Kind: kindCA, Name: "api", Value: digest(string(chain))})
		}
		if chain := it.GetNodes().GetChain(); chain != nil {
			items = append(items, Item{Kind: kindCA, Name: "nodes", Value: digest(string(chain))})
		}
	}
	return items
}

// userItems returns the inventory items of a user: its status, id, rate limits if it has any, attached policies,
// trusts, and access keys with their status.
func userItems(u *storepb.User) []Item {
	user := Item{Kind: kindUser, Name: u.Name, Value: "Enabled"}
	if u.Disabled {
		user.Value = "Disabled"
	}
	items := []Item{user, {"user id", u.Name, u.Id, user.id()}}
	r := u.Rates
	rates := [4]uint32{r.GetSymmetric(), r.GetAsymmetric(), r.GetKeyMaking(), r.GetWrites()}
	if rates != [4]uint32{} {
		value := fmt.Sprintf("symmetric %d, asymmetric %d, key-making %d, writes %d",
			rates[0], rates[1], rates[2], rates[3])
		items = append(items, Item{"user limits", u.Name, value, user.id()})
	}
	for _, a := range u.Policies {
		items = append(items, Item{"attached policy", u.Name + "/" + a.Name, "attached", user.id()})
	}
	for _, g := range u.Grants {
		items = append(items, Item{kindGrant, u.Name + "/" + g.Name(), "given", user.id()})
	}
	for _, k := range u.Trusts() {
		if !k.Inactive {
			value := fmt.Sprintf("%s trusts %s for %d s", u.Name, k.Trust.Describe(), k.Trust.MaxSessionSeconds)
			items = append(items, Item{kindTrust, k.Id, value, user.id()})
		}
	}
	for _, k := range u.SigningKeys() {
		key := Item{Kind: kindAccessKey, Name: k.Id, Value: u.Name}
		items = append(items, key, Item{kindAccessKeyStatus, k.Id, accessKeyStatus(k), key.id()})
	}
	return items
}

// accessKeyStatus returns "Inactive", or "Active" followed by the access key's signature restriction and expiry if it
// has them.
func accessKeyStatus(k *storepb.AccessKey) string {
	if k.Inactive {
		return "Inactive"
	}
	status := "Active"
	if k.OnlyV3 {
		status += ", V3 only"
	}
	if k.ExpiresMs != 0 {
		status += ", until " + time.UnixMilli(k.ExpiresMs).UTC().Format(time.RFC3339)
	}
	return status
}

// keyItems returns the items of a decoded record that concern keys or lock-outs. The inventory omits them, because
// there can be so many.
func keyItems(decoded any) (items []Item) {
	switch it := decoded.(type) {
	case *store.Key:
		key := Item{Kind: "key", Name: it.ID.String(), Value: it.State.String()}
		items = []Item{key, {"key settings", key.Name, keySettings(it), key.id()}}
		if r := it.Replication; r != nil {
			regions := fmt.Sprintf("%s; primary %s", strings.Join(r.Regions, ","), cmp.Or(r.PrimaryRegion, "none"))
			items = append(items, Item{"key regions", key.Name, regions, key.id()})
		}
	case *store.Version:
		return []Item{{Kind: "version", Name: it.KeyID.String() + "/" + it.ID.String(), Value: "there"}}
	case store.Alias:
		return []Item{{Kind: "alias", Name: it.Name, Value: it.KeyID.String()}}
	case store.KeyTag:
		keyID := it.KeyID.String()
		return []Item{{"tag", keyID + "/" + it.Name, fmt.Sprintf("%q", it.Value), "key " + keyID}}
	case *storepb.LockOut:
		if storepb.IsRevoked(it.Revocations) {
			return []Item{{Kind: "lock-out", Name: it.IssuerId + "/" + it.Person, Value: "locked out"}}
		}
	case *storepb.TransportKeysRecord:
		for _, k := range it.Keys {
			name := fmt.Sprint("v", k.Version)
			items = append(items, Item{Kind: "transport key", Name: name, Value: digest(string(k.Public))})
		}
	}
	return items
}

func keySettings(k *store.Key) string {
	return fmt.Sprintf("protected %t, rotation %v, description %s",
		k.DeletionProtection, k.RotationInterval, digest(k.Description))
}

func digestOfKeys(set *storepb.KeySet) string {
	var all []byte
	for _, k := range set.GetKeys() {
		all = append(all, k.Public...)
	}
	return digest(string(all))
}

// digest returns a short hash of text. It only has to show a person that two values differ.
func digest(text string) string { return fmt.Sprintf("sha256:%.6x", sha256.Sum256([]byte(text))) }

// compareItems returns the items whose values differ: keys, versions and aliases first, then by kind and name. It omits
// an item whose Parent is on only one side.
func compareItems(backup, region []Item) []Difference {
	values := func(items []Item) map[string]string {
		byID := make(map[string]string, len(items))
		for _, item := range items {
			byID[item.id()] = item.Value
		}
		return byID
	}
	before := values(backup)
	after := values(region)
	listed := map[string]bool{}
	all := []Difference{}
	for _, item := range slices.Concat(backup, region) {
		id := item.id()
		ownerOnOneSide := (before[item.Parent] == "") != (after[item.Parent] == "")
		if before[id] != after[id] && !listed[id] && !ownerOnOneSide {
			listed[id] = true
			all = append(all, Difference{item.Kind, item.Name, before[id], after[id]})
		}
	}
	rank := func(d Difference) int { return -slices.Index([]string{"alias", "version", "key"}, d.Kind) }
	slices.SortFunc(all, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// Undone returns the access changes that are undone by restoring a state with the given inventory. It omits the users,
// access keys, trusts, grants and issuers that the restore revokes again, the links, which it always deletes, and a
// later pair, which it keeps. It returns nil if the newest list has no inventory.
func (s *Revocations) Undone(state Inventory) []Difference {
	if s.inventory == nil {
		return nil
	}
	credentials := []string{kindUser, kindAccessKey, kindAccessKeyStatus, kindTrust, kindGrant, kindIssuer}
	return slices.DeleteFunc(compareItems(state, s.inventory), func(d Difference) bool {
		revoked := slices.Contains([]string{"removed", "Disabled", "Inactive"}, cmp.Or(d.Region, "removed"))
		isCredential := slices.Contains(credentials, d.Kind)
		isKept := d.Kind == kindPartner && d.Backup == ""
		return revoked && d.Backup != "" && isCredential || d.Kind == kindLink || isKept
	})
}

// LinkedRegions returns, sorted, the regions that are linked in a state with the given inventory or in the newest list.
func (s *Revocations) LinkedRegions(state Inventory) (regions []string) {
	for _, item := range slices.Concat(state, s.inventory) {
		if item.Kind == kindLink {
			regions = append(regions, item.Name)
		}
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

// Partner returns the region with which a state with the given inventory is paired after a restore, or "".
func (s *Revocations) Partner(state Inventory) string {
	if s.Pair != nil {
		return s.Pair.Partner
	}
	if i := slices.IndexFunc(state, func(item Item) bool { return item.Kind == kindPartner }); i >= 0 {
		return state[i].Name
	}
	return ""
}
