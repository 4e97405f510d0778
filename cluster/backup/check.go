package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store"
	"meridian/store/storepb"
)

// Checked is a backup that has been read to its end with the root key.
type Checked struct {
	Manifest
	Bytes    int64
	Settings join.Settings
	Roster   *storepb.Roster
	Sequel   Sequel
	Changes  Changes // that a restore makes

	Inventory Inventory

	Users, AccessKeys uint64

	ring     keys.Ring
	close    func()
	sum      []byte
	unopened []string
}

// Check reads every record of a backup and opens every secret in it. lists may be nil. The caller closes the result.
func Check(ctx context.Context, from io.Reader, root seal.Provider, lists *Lists) (*Checked, error) {
	r, err := NewReader(ctx, from)
	if err != nil {
		return nil, err
	}
	ring, err := r.unlock(ctx, root)
	if err != nil {
		return nil, err
	}
	c, err := r.check(ring, lists)
	if err != nil {
		ring.Close()
		return nil, err
	}
	c.close = ring.Close
	return c, nil
}

// Close wipes the keyring.
func (c *Checked) Close() { c.close() }

// Ring is the region's keyring, until Close.
func (c *Checked) Ring() keys.Ring { return c.ring }

func (r *Reader) check(ring keys.Ring, lists *Lists) (c *Checked, err error) {
	r.ring, c = ring, &Checked{Manifest: r.Manifest, Roster: new(storepb.Roster), ring: ring}
	c.Sequel, err = lists.After(c.Origin, ring)
	if err != nil {
		return nil, err
	}
	if err := r.Each(c.look); err != nil {
		return nil, err
	}
	c.Bytes = r.Bytes()
	c.sum = r.in.sum.Sum(nil)
	c.Settings, err = c.settings(ring)
	return c, err
}

func (c *Checked) look(r store.Record) error {
	decoded, err := r.Decode()
	if err != nil {
		return errForged // its checksum is right
	}
	c.Inventory = append(c.Inventory, inventoryItems(decoded)...)
	switch d := decoded.(type) {
	case *store.Key:
		c.Changes.note(d, &c.Sequel)
	case *store.Version:
		err = c.open(crypto.MaterialOf(c.Region, d.KeyID, d.ID, d.Algorithm), d.Wrapped)
	case *storepb.TransportKeysRecord:
		for _, k := range d.Keys {
			err = errors.Join(err, c.open(keys.TransportBinding(c.Region, k.Version), k.Wrapped))
		}
	case *storepb.User:
		c.Users = c.Users + 1
		c.AccessKeys = c.AccessKeys + uint64(len(d.AccessKeys))
		c.Changes.noteUser(d, &c.Sequel)
		for _, k := range d.AccessKeys {
			err = errors.Join(err, c.open(crypto.AccessKeyOf(c.Region, d.Id, k.Id), k.Wrapped))
		}
	case *storepb.Roster:
		c.Roster = d
		for _, a := range []*storepb.Authority{d.Nodes, d.Api} {
			if a != nil {
				err = errors.Join(err, c.open(keys.AuthorityBinding(c.Region, a.Chain), a.Wrapped))
			}
		}
	}
	return err
}

func (c *Checked) open(b crypto.Binding, wrapped []byte) error {
	secret, err := c.ring.Unwrap(b, wrapped)
	secret.Wipe()
	switch {
	case !errors.Is(err, crypto.ErrUnwrap):
		return err
	case b.Purpose == crypto.PurposeMaterial:
		c.unopened = append(c.unopened, fmt.Sprintf("version %s of key %s", b.VersionID, b.KeyID))
	case b.Purpose == crypto.PurposeAccessKey:
		c.unopened = append(c.unopened, "access key "+path.Base(b.Name))
	default:
		c.unopened = append(c.unopened, fmt.Sprintf("%s key %s", b.Purpose, b.Name))
	}
	return nil
}

// Unopened is a Flaw if some secret did not open. It was so in the region too, and keeps no other key from being restored.
func (c *Checked) Unopened() error {
	if len(c.unopened) == 0 {
		return nil
	}
	return Flaw(fmt.Sprintf("is whole, but has material that did not open in the region either: %s (%d in all)", c.unopened[0], len(c.unopened)))
}

// Load reads the backup once more, into an empty store.
func (c *Checked) Load(ctx context.Context, from io.Reader, into *store.Store) error {
	r, err := NewReader(ctx, from)
	if err == nil {
		err = into.Load(r.Next)
	}
	if errors.As(err, new(Flaw)) || err == nil && !bytes.Equal(c.sum, r.in.sum.Sum(nil)) {
		return Flaw("has changed since it was checked a moment ago: wait until it is copied, and try again")
	}
	return err
}
