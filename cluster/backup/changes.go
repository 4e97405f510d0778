package backup

import (
	"math"
	"slices"
	"time"

	"meridian/crypto"
	"meridian/store"
)

// Changes are the keys that do not come back as they were, or not for long.
type Changes struct {
	Destroyed       []string   `json:"destroyed,omitempty"`
	Disabled        []string   `json:"disabled,omitempty"`
	WithoutMaterial []string   `json:"without_material,omitempty"`
	Deletions       []Deletion `json:"deletions,omitempty"` // all that wait: any of them may have been cancelled
}

// Deletion is a key that waits to be destroyed.
type Deletion struct {
	Key       string    `json:"key"`
	Due       time.Time `json:"due"`
	WasDue    time.Time `json:"was_due"`
	Cancelled bool      `json:"cancelled,omitempty"` // later, as the list shows
}

// note takes a key; listed is nil without a list.
func (c *Changes) note(k *store.Key, listed map[crypto.KeyID]store.Withdrawal) {
	w := listed[k.ID]
	switch w.On(k.State, k.Versions) {
	case store.Destroys:
		c.Destroyed = append(c.Destroyed, k.ID.String())
		return
	case store.Disables:
		c.Disabled = append(c.Disabled, k.ID.String())
	case store.TakesMaterial:
		c.WithoutMaterial = append(c.WithoutMaterial, k.ID.String())
	}
	if k.State == store.PendingDeletion {
		c.Deletions = append(c.Deletions, Deletion{Key: k.ID.String(), WasDue: k.DeleteAt, Cancelled: listed != nil && w.State != k.State.String()})
	}
}

// ChangesOf returns those of a state for which there is no list.
func ChangesOf(v *store.View) (c Changes, err error) {
	waiting, err := v.DueDeletions(time.UnixMilli(math.MaxInt64), math.MaxInt)
	for _, id := range waiting {
		k, err := v.Key(id)
		if err != nil {
			return c, err
		}
		c.note(k, nil)
	}
	return c, err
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
