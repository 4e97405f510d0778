package keyring

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// writeKey prints the stage of the key of --key and, if it is destroyed, who can still open it.
func (view *statusView) writeKey(w io.Writer, p *cliout.Printer) {
	key := view.Key
	until := cliout.FormatTime(key.Until)
	switch key.Stage {
	case protocol.KeyExists:
		fmt.Fprintf(w, "Key %s exists, so every holder opens it.\n", key.KeyID)
		fmt.Fprintln(w,
			"Only the destruction of a whole key is tracked, not the deletion or expiry of imported material.")
	case protocol.KeyPendingDeletion:
		fmt.Fprintf(w, "Key %s is pending deletion until %s, so every holder opens it.\n", key.KeyID, until)
	case protocol.KeyDeleted:
		fmt.Fprintf(w, "Key %s is deleted, but can be undeleted until %s, so every holder opens it.\n",
			key.KeyID, until)
	case protocol.KeyDestroyed:
		view.writeErasure(w, p)
	default:
		fmt.Fprintf(w, "Key %s is in the stage %s, which this build does not know.\n", key.KeyID, key.Stage)
	}
	switch text := view.otherRegionsText(); {
	case text == "":
	case !p.Quiet:
		fmt.Fprintf(w, "\n%s\n", cliout.Printable(text))
	case len(key.OtherRegions)+len(view.RegionsToCheck) > 0:
		p.WarnAlways("%s", text)
	}
}

// mayHaveUnlistedCopies reports whether a region that the key does not list may have a copy of it.
func (view *statusView) mayHaveUnlistedCopies() bool {
	return view.Key.WasReplicated || view.Key.Stage == protocol.KeyDestroyed
}

// findRegionsToCheck sets RegionsToCheck. It includes regions without a link, because a restore deletes the links.
func (view *statusView) findRegionsToCheck(ctx context.Context, s *cli.Session) error {
	if !view.mayHaveUnlistedCopies() {
		return nil
	}
	known, err := s.OtherRegionIDs(ctx)
	if err != nil {
		return clierr.Wrap(err, "listing the regions that may have a copy of the key: ")
	}
	isListed := func(id string) bool { return slices.Contains(view.Key.OtherRegions, id) }
	view.RegionsToCheck = slices.DeleteFunc(known, isListed)
	return nil
}

// otherRegionsText says which other regions have or may have a copy of the key, or returns "" if none can.
func (view *statusView) otherRegionsText() string {
	if !view.mayHaveUnlistedCopies() {
		return ""
	}
	sentences := []string{"This covers only " + view.Region + "."}
	if regions := view.Key.OtherRegions; len(regions) > 0 {
		sentences = append(sentences, "The key is also in "+strings.Join(regions, ", ")+".")
	}
	if view.Key.Stage == protocol.KeyDestroyed {
		sentences = append(sentences, "The region keeps no record of where a destroyed key was replicated.")
	} else {
		sentences = append(sentences, "A removed replica keeps its copy, and the key does not list it.")
	}
	unknown := "any region that was once linked to this one"
	if len(view.RegionsToCheck) > 0 {
		unknown = strings.Join(view.RegionsToCheck, ", ") + ", or in " + unknown
	}
	return strings.Join(append(sentences,
		"A copy may remain in "+unknown+".",
		"Each copy has to be destroyed and erased in its own region.",
		"To check, run on a host of each: meridian seal status --key "+view.Key.KeyID,
	), " ")
}

func (view *statusView) writeErasure(w io.Writer, p *cliout.Printer) {
	e := view.Key.Erasure
	holders := slices.Concat(e.Holders, e.FormerHolders)
	if p.Quiet {
		writeHolders(w, p, holders)
		return
	}
	fmt.Fprintf(w, "Key %s was destroyed at %s.\n", view.Key.KeyID, cliout.FormatTime(e.Destroyed))
	switch {
	case len(holders) == 0:
		fmt.Fprintf(w, "It is erased in %s: no current or former holder of that region opens its material.\n",
			view.Region)
		return
	case len(e.Holders) == 0:
		fmt.Fprintln(w,
			"No current holder opens its material. These former holders do, if a copy of their key remains:")
	default:
		fmt.Fprintln(w, "These holders can still open its material in old logs, snapshots and backups:")
	}
	fmt.Fprintln(w)
	writeHolders(w, p, holders)
	fmt.Fprintln(w, "\nTo erase it, in this order:")
	for i, step := range view.NextSteps {
		fmt.Fprintf(w, "%3d. %s\n", i+1, cliout.Printable(step))
	}
	fmt.Fprintln(w, "\nThe region cannot see that a key file was destroyed, so a former holder stays in this list.")
}

// erasureSteps returns the steps, in order, after which no key opens a destroyed key. e may be nil.
func erasureSteps(k *protocol.Keyring, e *protocol.Erasure) (steps []string) {
	if e == nil {
		return nil
	}
	isNodeKey := func(h protocol.KeyHolder) bool { return h.Kind == protocol.HolderNode }
	if e.NeedsRotation || slices.ContainsFunc(e.Holders, isNodeKey) {
		if k.Rotation != nil {
			// The running rotation may have added its KEK before the key was destroyed.
			return []string{"Wait for the running rotation to end: meridian seal wait", "Run this command again."}
		}
		steps = append(steps, "meridian seal rotate")
	}
	replaced := slices.DeleteFunc(slices.Clone(e.Holders), isNodeKey)
	if len(replaced) > 0 {
		steps = append(steps, replacementSteps(k, replaced)...)
	}
	for _, h := range slices.Concat(replaced, e.FormerHolders) {
		if isNodeKey(h) {
			steps = append(steps, fmt.Sprintf("Wipe the disk that held %s, and every copy of it.", holderText(h)))
		} else {
			steps = append(steps, fmt.Sprintf(
				"Destroy every copy of %s, once you no longer need the backups that only it opens.", holderText(h)))
		}
	}
	return steps
}

// replacementSteps returns the commands that remove some shared and recovery keys. They first add a new recovery key,
// unless the keyring has one that can stay.
func replacementSteps(k *protocol.Keyring, replaced []protocol.KeyHolder) (steps []string) {
	kept := find(k.Holders, func(h protocol.KeyHolder) bool {
		return h.Kind != protocol.HolderNode && findByKey(replaced, h.KeyID) == nil
	})
	var keep string
	if kept != nil {
		keep = "FILE (the key of " + kept.Name + ")"
	} else {
		name := unusedName(k)
		keep = name + ".key"
		steps = append(steps, "meridian seal keygen "+keep, "meridian seal add "+name+" "+keep)
	}
	for _, h := range replaced {
		steps = append(steps, "meridian seal remove "+h.Name+" --keep "+keep)
	}
	return steps
}

// unusedName returns a name for a recovery key that no current or former holder has.
func unusedName(k *protocol.Keyring) string {
	all := slices.Concat(k.Holders, k.FormerHolders)
	name := "recovery"
	for n := 2; findByName(all, name) != nil; n++ {
		name = fmt.Sprintf("recovery-%d", n)
	}
	return name
}
