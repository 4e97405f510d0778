package backup

import (
	"cmp"
	"math"
	"slices"
	"time"

	"meridian/crypto"
	"meridian/store"
)

// Changes are the keys and users that do not come back as they were, or not for long.
type Changes struct {
	Destroyed       []crypto.KeyID  `json:"destroyed,omitempty"`
	Disabled        []crypto.KeyID  `json:"disabled,omitempty"`
	WithoutMaterial []crypto.KeyID  `json:"without_material,omitempty"`
	Cancelled       []crypto.KeyID  `json:"cancelled,omitempty"` // their deletion was: they are disabled instead
	Deletions       []Deletion      `json:"deletions,omitempty"` // all that wait: any of them may have been cancelled
	Lockouts        []store.Lockout `json:"lockouts,omitempty"`

	gained int // keys that the API shows, against the state
}

// KeysOf returns how many keys there are afterwards, of a state with so many.
func (c Changes) KeysOf(before uint64) uint64 { return uint64(int(before) + c.gained) }

// Deletion is a key that waits to be destroyed.
type Deletion struct {
	Key     crypto.KeyID `json:"key"`
	Due     time.Time    `json:"due"`
	WasDue  time.Time    `json:"was_due"`
	Deleted bool         `json:"deleted,omitempty"` // it is gone for the API already
}

func (c *Changes) note(k *store.Key, later *Sequel) {
	w := later.withdrawals[k.ID]
	if k.State == store.Deleted {
		c.gained++ // unless it goes again, below
	}
	switch {
	case w.Deletes():
		c.noteDeleted(k.ID, w.Since.Add(store.Grace))
	case k.State == store.Deleted && later.lists == 0:
		c.noteDeleted(k.ID, k.DeleteAt)
	default:
		c.noteEffect(k, later)
	}
}

func (c *Changes) noteDeleted(id crypto.KeyID, due time.Time) {
	c.gained--
	c.Deletions = append(c.Deletions, Deletion{Key: id, WasDue: due, Deleted: true})
}

func (c *Changes) noteEffect(k *store.Key, later *Sequel) {
	switch later.withdrawals[k.ID].On(k.State, k.Versions) {
	case store.Destroys:
		c.gained--
		c.Destroyed = append(c.Destroyed, k.ID)
		return
	case store.Disables:
		c.Disabled = append(c.Disabled, k.ID)
	case store.TakesMaterial:
		c.WithoutMaterial = append(c.WithoutMaterial, k.ID)
	}
	switch {
	case k.State == store.Deleted, k.State == store.PendingDeletion && later.cancels(k):
		c.Cancelled = append(c.Cancelled, k.ID)
	case k.State == store.PendingDeletion:
		c.Deletions = append(c.Deletions, Deletion{Key: k.ID, WasDue: k.DeleteAt})
	}
}

// ChangesOf returns those of a state that is no backup.
func ChangesOf(v *store.View, later *Sequel) (c Changes, err error) {
	deleted, err := v.DeletedKeys(crypto.KeyID{}, math.MaxInt)
	users, errUsers := v.Users("", math.MaxInt)
	if err := cmp.Or(err, errUsers); err != nil {
		return c, err
	}
	for _, u := range users {
		c.noteUser(u, later)
	}
	for _, k := range deleted {
		c.note(k, later)
	}
	const pageSize = 1000
	for offset := 0; ; offset += pageSize {
		keys, _, err := v.Keys(offset, pageSize, nil)
		if len(keys) == 0 {
			return c, err
		}
		for _, k := range keys {
			c.note(k, later)
		}
	}
}

// At returns them with the dates of a succession at a time.
func (c Changes) At(now time.Time) Changes {
	earliest := now.Add(store.Reprieve).UTC().Truncate(time.Millisecond)
	c.Deletions = slices.Clone(c.Deletions)
	for i, d := range c.Deletions {
		c.Deletions[i].Due = slices.MaxFunc([]time.Time{d.WasDue, earliest}, time.Time.Compare)
	}
	return c
}
