package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// WriteKey prints the fields of a key that are set, for people.
func WriteKey(w io.Writer, k kms.Key) {
	rotation := k.Rotation
	if k.RotationInterval != "" {
		rotation += " every " + FormatInterval(k.RotationInterval)
	}
	var used, gaps string
	if k.Use != nil {
		used = k.Use.FormatLastUse(k.Use.LastUse)
		gaps = k.Use.Gaps()
	}
	fields := []string{
		"key", k.ID,
		"arn", k.ARN,
		"aws arn", k.AWSARN,
		"aliases", strings.Join(k.Aliases, ", "),
		"alias/default in", k.DefaultInPartner,
		"state", k.State,
		"to be deleted", k.DeleteAt,
		"spec", k.Spec + "  " + k.Usage,
		"origin", k.Origin + "  " + k.ProtectionLevel,
		"material expires", k.MaterialExpires,
		"description", k.Description,
		"created", k.Created + "  by " + k.Creator,
		"version", k.PrimaryVersion,
		"rotation", rotation,
		"last rotation", k.LastRotation,
		"next rotation", k.NextRotation,
		"deletion", protectionText(k),
		"pair", k.Pairing.String(),
		"last used", used,
		"not counted", gaps,
	}
	cliout.Fields(w, append(fields, regionFields(k)...)...)
	if k.Use != nil {
		for _, called := range k.Use.RejectedCalls {
			_, _ = io.WriteString(w, "\n! "+cliout.Printable(kms.CalledKeyWarning(called))+"\n") // like Fields
		}
	}
}

// protectionText returns "protected", followed by the reason if there is one, or "" if deletion protection is off.
func protectionText(k kms.Key) string {
	switch {
	case k.DeletionProtection != "Enabled":
		return ""
	case k.ProtectionReason != "":
		return "protected: " + k.ProtectionReason
	}
	return "protected"
}

// FormatInterval converts an interval such as "604800s" to "7d". It returns the interval unchanged unless it is a whole
// number of days.
func FormatInterval(interval string) string {
	const day = 24 * 60 * 60
	seconds, err := strconv.ParseInt(strings.TrimSuffix(interval, "s"), 10, 64)
	if err != nil || seconds%day != 0 {
		return interval
	}
	return strconv.FormatInt(seconds/day, 10) + "d"
}

// shortID abbreviates the key id to eight characters.
func shortID(k kms.Key) string {
	if len(k.ID) < 8 {
		return k.ID
	}
	return k.ID[:8] + "…"
}

// PreviewKey prints a summary of a key that a command is about to change. ref is the name that the user typed, and
// lines are additional label and value pairs.
func PreviewKey(w io.Writer, k kms.Key, ref string, lines ...string) {
	fmt.Fprintf(w, "%s  (key %s, %s)\n\n", ref, shortID(k), k.State)
	aliases := "none"
	if len(k.Aliases) > 0 {
		aliases = strings.Join(k.Aliases, ", ")
	}
	pairs := []string{"  aliases", aliases, "  description", k.Description, "  created", k.Created}
	pairs = append(pairs, "  regions", k.RegionsText())
	if k.Use != nil {
		pairs = append(pairs, usageFields(k.Use)...)
	}
	cliout.Fields(w, append(pairs, lines...)...)
}

// The range and the default of the waiting period of ScheduleKeyDeletion, in days.
const (
	MinDeletionDays     = 7
	MaxDeletionDays     = 366
	DefaultDeletionDays = 30
)

// CheckState returns an error if the key's state rules out an API action, which the error calls by name. It lets a dry
// run fail as the real request would.
func CheckState(k kms.Key, action, name string) error {
	if protocol.StateForbids(k.State, action) {
		return clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"key %s is %s; %s is not possible in that state", k.ID, k.State, name))
	}
	return nil
}

// CheckUnprotected returns an error if the key has deletion protection.
func CheckUnprotected(k kms.Key) error {
	if k.DeletionProtection == "Enabled" {
		return clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"key %s is protected from deletion; remove the protection first: meridian key protect %s --off",
			k.ID, k.ID))
	}
	return nil
}

// OriginExternal is the origin of keys whose material is imported.
const OriginExternal = "EXTERNAL"

// regionFields returns the label and value pairs that describe a key's regions.
func regionFields(k kms.Key) []string {
	r := k.MultiRegion
	if r == nil {
		return nil
	}
	var primary, removed, order, pending string
	switch {
	case r.Primary == "":
		primary = "none since this region was restored; see meridian key replica list"
	case !r.Has(r.Primary):
		primary = r.Primary
	}
	if k.Region != "" && !r.Has(k.Region) {
		removed = "is not one of the key's regions, and gets no new versions"
	}
	if r.LastOrder != "" {
		order = r.LastOrder + " everywhere"
	}
	if r.PendingVersion != "" {
		pending = r.PendingVersion + ", used once every region has it"
	}
	return []string{
		"regions", k.RegionsText(),
		"primary region", primary,
		"this copy", removed,
		"last global change", order,
		"pending version", pending,
	}
}
