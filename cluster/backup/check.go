package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"meridian/cluster/keys"
	"meridian/cluster/membership/join"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// Checked is a backup that [Check] has read completely and authenticated with the root key.
type Checked struct {
	Manifest
	Bytes    int64 // size of the backup
	Settings join.Settings
	Roster   *storepb.Roster // the desired membership and the CAs
	Sequel   Revocations     // revocations made after the backup
	Changes  Changes         // what a restore would change because of them

	Inventory Inventory

	Users, AccessKeys uint64

	issuers        store.TrustNote // only the issuers and their lock-outs
	ring           keys.Ring
	keyring        *keys.Keyring // set by Check
	sum            []byte        // SHA-256 of the whole file, for Load
	unwrapFailures []string      // descriptions of the secrets that did not unwrap
}

// Check reads and decodes every record of a backup, tries to unwrap every secret in it, and authenticates the trailer.
// A secret that does not unwrap does not fail the check; [Checked.UnwrapError] reports it. lists may be nil. The caller
// must close the result.
func Check(ctx context.Context, from io.Reader, root seal.Provider, lists *RevocationFile) (*Checked, error) {
	return CheckFinding(ctx, from, root, func(Origin, join.Settings) (*RevocationFile, error) { return lists, nil })
}

// CheckFinding is [Check] with the lists that find returns, given the backup's origin and settings.
func CheckFinding(
	ctx context.Context, from io.Reader, root seal.Provider, find func(Origin, join.Settings) (*RevocationFile, error),
) (c *Checked, err error) {
	r, err := NewReader(ctx, from)
	if err != nil {
		return nil, err
	}
	ring, err := r.OpenKeyring(ctx, root)
	if err != nil {
		return nil, err
	}
	settings, _ := r.unwrapSettings(ring) // check reports this error, unless it finds the cause first
	lists, err := find(r.Origin, settings)
	if err == nil {
		c, err = r.check(ring, lists)
	}
	if err != nil {
		ring.Close()
		return nil, err
	}
	c.keyring = ring
	return c, nil
}

// Close wipes the keyring.
func (c *Checked) Close() { c.keyring.Close() }

// OpenedKeyring returns the region's keyring, which is valid until Close.
func (c *Checked) OpenedKeyring() *keys.Keyring { return c.keyring }

// check is like Check for a keyring that is already open. The result must not be closed.
func (r *Reader) check(ring keys.Ring, lists *RevocationFile) (c *Checked, err error) {
	r.ring = ring
	c = &Checked{Manifest: r.Manifest, Roster: new(storepb.Roster), ring: ring}
	c.Sequel, err = lists.RevocationsSince(c.Origin, ring)
	if err != nil {
		return nil, err
	}
	if err := r.Each(c.checkRecord); err != nil {
		return nil, err
	}
	c.Changes.addAbsentKeys(c.Region, &c.Sequel)
	c.Changes.addIssuers(&c.issuers, &c.Sequel)
	c.Bytes = r.Bytes()
	c.sum = r.in.sum.Sum(nil)
	c.Settings, err = c.unwrapSettings(ring)
	return c, err
}

// checkRecord decodes one record, adds it to the summary, and tries to unwrap its secrets.
func (c *Checked) checkRecord(r store.Record) error {
	decoded, err := r.Decode()
	if err != nil {
		return errForged // the record's checksum was correct, so this is not accidental corruption
	}
	c.Inventory = append(c.Inventory, inventoryItems(decoded)...)
	switch d := decoded.(type) {
	case *store.Key:
		c.Changes.addKey(d, c.Region, &c.Sequel)
	case *storepb.User:
		c.Users++
		c.AccessKeys += uint64(len(d.SigningKeys()))
		c.Changes.addUser(d, &c.Sequel)
	case *storepb.Issuer:
		c.issuers.Issuers = append(c.issuers.Issuers, d)
	case *storepb.LockOut:
		c.issuers.LockOuts = append(c.issuers.LockOuts, d)
	case *storepb.Roster:
		c.Roster = d
	}
	secrets, err := r.Secrets(c.Region)
	if err != nil {
		return errForged
	}
	for _, s := range secrets {
		err = errors.Join(err, c.checkSecret(s))
	}
	return err
}

// checkSecret unwraps a secret and wipes it. A secret that does not unwrap is noted for UnwrapError, and does not fail
// the check.
func (c *Checked) checkSecret(s store.WrappedSecret) error {
	secret, err := c.ring.Unwrap(s.Binding, *s.Wrapped)
	secret.Wipe()
	if errors.Is(err, crypto.ErrUnwrap) {
		c.unwrapFailures = append(c.unwrapFailures, s.String())
		return nil
	}
	return err
}

// UnwrapError returns an [InvalidFileError] if any secret in the backup did not unwrap, and nil otherwise. Such a
// secret was already unusable in the region, and does not prevent the other keys from being restored.
func (c *Checked) UnwrapError() error {
	if len(c.unwrapFailures) == 0 {
		return nil
	}
	return InvalidFileError(fmt.Sprintf("is intact, but contains material that could not be decrypted in the region "+
		"either: %s (%d in total)",
		c.unwrapFailures[0], len(c.unwrapFailures)))
}

// Load reads the backup a second time, into an empty store. It fails if the content differs from what was checked. It
// may notice that only after it has filled the store, so the caller must discard the store after an error.
func (c *Checked) Load(ctx context.Context, from io.Reader, into *store.Store) error {
	r, err := NewReader(ctx, from)
	if err == nil {
		err = into.Load(r.Next)
	}
	if errors.As(err, new(InvalidFileError)) || err == nil && !bytes.Equal(c.sum, r.in.sum.Sum(nil)) {
		return InvalidFileError(
			"changed after it was checked a moment ago: wait until copying has finished, and try again")
	}
	return err
}
