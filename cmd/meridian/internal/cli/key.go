package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// KeyMetadata is the API's description of a key, with a method that converts it for printing.
type KeyMetadata struct {
	client.KeyMetadata
	MultiRegion *MultiRegion
}

// Key is a key in the form in which commands print it.
type Key struct {
	ID                 string      `json:"key_id"`
	ARN                string      `json:"arn"`
	AWSARN             string      `json:"aws_arn,omitempty"` // set only by key describe
	State              string      `json:"state"`
	Spec               string      `json:"spec"`
	Usage              string      `json:"usage"`
	Origin             string      `json:"origin"`
	ProtectionLevel    string      `json:"protection_level"`
	Description        string      `json:"description"`
	Creator            string      `json:"creator"`
	Created            string      `json:"created"`
	DeleteAt           string      `json:"delete_at,omitempty"`
	PrimaryVersion     string      `json:"primary_version,omitempty"`
	Rotation           string      `json:"automatic_rotation,omitempty"`
	RotationInterval   string      `json:"rotation_interval,omitempty"`
	LastRotation       string      `json:"last_rotation,omitempty"`
	NextRotation       string      `json:"next_rotation,omitempty"`
	DeletionProtection string      `json:"deletion_protection,omitempty"`
	ProtectionReason   string      `json:"deletion_protection_description,omitempty"`
	MaterialExpires    string      `json:"material_expires,omitempty"`
	Aliases            []string    `json:"aliases"`
	MultiRegion        *KeyRegions `json:"multi_region,omitempty"` // set if the key has ever been replicated
	Use                *KeyUsage   `json:"use,omitempty"`          // set only by key describe and by previews
	ResponseInfo
}

// View converts the metadata to a Key that also identifies the response r.
func (m KeyMetadata) View(r client.Response) Key {
	return Key{
		ID:                 m.KeyID,
		ARN:                m.ARN,
		State:              m.KeyState,
		Spec:               m.KeySpec,
		Usage:              m.KeyUsage,
		Origin:             m.Origin,
		ProtectionLevel:    m.ProtectionLevel,
		Description:        m.Description,
		Creator:            m.Creator,
		Created:            m.CreationDate,
		DeleteAt:           m.DeleteDate,
		PrimaryVersion:     m.PrimaryKeyVersion,
		Rotation:           m.AutomaticRotation,
		RotationInterval:   m.RotationInterval,
		LastRotation:       m.LastRotationDate,
		NextRotation:       m.NextRotationDate,
		DeletionProtection: m.DeletionProtection,
		ProtectionReason:   m.DeletionProtectionDescription,
		MaterialExpires:    m.MaterialExpireTime,
		Aliases:            []string{},
		MultiRegion:        m.MultiRegion.View(),
		ResponseInfo:       NewResponseInfo(r),
	}
}

// Write prints the fields of the key that are set, for people.
func (k Key) Write(w io.Writer) {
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
		"deletion", k.protectionText(),
		"last used", used,
		"not counted", gaps,
	}
	cliout.Fields(w, append(fields, k.regionFields()...)...)
}

// protectionText returns "protected", followed by the reason if there is one, or "" if deletion protection is off.
func (k Key) protectionText() string {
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
func (k Key) shortID() string {
	if len(k.ID) < 8 {
		return k.ID
	}
	return k.ID[:8] + "…"
}

// Preview prints a summary of a key that a command is about to change. ref is the name that the user typed, and lines
// are additional label and value pairs.
func (k Key) Preview(w io.Writer, ref string, lines ...string) {
	fmt.Fprintf(w, "%s  (key %s, %s)\n\n", ref, k.shortID(), k.State)
	aliases := "none"
	if len(k.Aliases) > 0 {
		aliases = strings.Join(k.Aliases, ", ")
	}
	pairs := []string{"  aliases", aliases, "  description", k.Description, "  created", k.Created}
	pairs = append(pairs, "  regions", k.MultiRegion.String())
	if k.Use != nil {
		pairs = append(pairs, k.Use.previewFields()...)
	}
	cliout.Fields(w, append(pairs, lines...)...)
}

// The range and the default of the waiting period of ScheduleKeyDeletion, in days.
const (
	MinDeletionDays     = 7
	MaxDeletionDays     = 366
	DefaultDeletionDays = 30
)

// RejectStates returns an error if the key is in one of the states that rule out action. It lets a dry run fail as the
// real request would.
func RejectStates(k Key, action string, states ...string) error {
	if slices.Contains(states, k.State) {
		return clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"key %s is %s; %s is not possible in that state", k.ID, k.State, action))
	}
	return nil
}

// CheckUnprotected returns an error if the key has deletion protection.
func CheckUnprotected(k Key) error {
	if k.DeletionProtection == "Enabled" {
		return clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"key %s is protected from deletion; remove the protection first: meridian key protect %s --off",
			k.ID, k.ID))
	}
	return nil
}

// OriginExternal is the origin of keys whose material is imported.
const OriginExternal = "EXTERNAL"
