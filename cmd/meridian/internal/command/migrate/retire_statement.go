package migrate

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// previewLines returns the label and value pairs that the preview adds to the key's description.
func (r *retirement) previewLines(deleteAt string) (lines []string) {
	if r.versions != nil {
		lines = append(lines, "  versions", fmt.Sprintf("%d; retiring all of them deletes the key", len(r.versions)))
	}
	// The statement of a dry run follows immediately, and has these.
	if !r.DryRun {
		lines = append(lines, "  census", r.censusSummary(), "  searched", strings.Join(r.Census, ", "))
	}
	lines = append(lines, "  to cancel", "meridian key undelete"+r.scopeFlag())
	return append(lines, cli.DeletionFields(deleteAt)...)
}

// scopeFlag returns the flag that cancelling the deletion needs, after a space, or "" if it needs none.
func (r *retirement) scopeFlag() string {
	if r.everywhere {
		return " --everywhere"
	}
	return ""
}

// write prints the outcome and the statement as text.
func (r *retirement) write(w io.Writer) {
	outcome := "is not needed by the ciphertexts that were checked"
	scope := r.scopeFlag()
	switch {
	case r.incomplete != nil:
		outcome = "is not yet retired in all its regions"
	case r.IsScheduled:
		outcome = "is retired"
	case r.DryRun && r.deletesKey && r.pendingUntil == "":
		outcome = "would be retired"
	case r.Unchecked > 0:
		outcome = "was not found, but the census is incomplete"
	}
	lastUse := r.Use.FormatVersionUse(r.Version)
	if r.Version == "" {
		lastUse = r.Use.FormatKeyUse()
		fmt.Fprintf(w, "Key %s %s.\n\n", r.Key, outcome)
	} else {
		fmt.Fprintf(w, "Version %d of key %s %s.\n\n", r.Number, r.Key, outcome)
	}
	created := r.Created
	if r.DryRun && r.wasPreviewed {
		created = ""
		lastUse = ""
	}
	r.writeEvidence(w, "  version", cmp.Or(r.Version, "all"), "  created", created, "  last use", lastUse)
	if len(r.Regions) > 0 {
		fmt.Fprintln(w)
		cli.WriteRegionResults(w, r.Regions)
	}
	switch {
	case r.incomplete != nil:
		fmt.Fprintf(w, "\nTo cancel the deletion: meridian key undelete %s%s\n", r.Key, scope)
	case r.IsScheduled:
		fmt.Fprintf(w, "\nThe key is now unusable. To cancel the deletion: meridian key undelete %s%s\n", r.Key, scope)
	case r.DryRun:
		fmt.Fprint(w, "\nNothing was done.\n")
	default:
		fmt.Fprintln(w, "\nThe version still decrypts: a region cannot destroy one version of a key and keep the others.")
	}
	switch {
	case r.IsScheduled:
		cliout.Fields(w, cli.DeletionFields(r.DeleteAt)...)
	case r.deletesKey:
	case len(r.Needed) > 0:
		fmt.Fprintf(w, "The key stays, for the ciphertexts of its other versions (%s). Its newest version is %d.\n",
			r.describeNeeded(), len(r.versions))
	default:
		fmt.Fprintln(w, "The census has found no ciphertext of this key at all. Check that you named the right key and places.")
	}
}
