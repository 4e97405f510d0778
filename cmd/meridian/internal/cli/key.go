package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/api/client"
	"meridian/crypto"
)

// KeyMetadata is KeyMetadata of the API's answers.
type KeyMetadata struct {
	KeyId, Arn, KeyState, KeySpec, KeyUsage, Origin, ProtectionLevel        string
	Description, Creator, CreationDate, DeleteDate, PrimaryKeyVersion       string
	AutomaticRotation, RotationInterval, LastRotationDate, NextRotationDate string
	DeletionProtection, DeletionProtectionDescription, MaterialExpireTime   string
}

// Key is a key as the command line shows it.
type Key struct {
	ID                 string   `json:"key_id"`
	ARN                string   `json:"arn"`
	State              string   `json:"state"`
	Spec               string   `json:"spec"`
	Usage              string   `json:"usage"`
	Origin             string   `json:"origin"`
	ProtectionLevel    string   `json:"protection_level"`
	Description        string   `json:"description"`
	Creator            string   `json:"creator"`
	Created            string   `json:"created"`
	Deleted            string   `json:"delete_at,omitempty"`
	PrimaryVersion     string   `json:"primary_version,omitempty"`
	Rotation           string   `json:"automatic_rotation,omitempty"`
	RotationInterval   string   `json:"rotation_interval,omitempty"`
	LastRotation       string   `json:"last_rotation,omitempty"`
	NextRotation       string   `json:"next_rotation,omitempty"`
	DeletionProtection string   `json:"deletion_protection,omitempty"`
	ProtectedBecause   string   `json:"deletion_protection_description,omitempty"`
	MaterialExpires    string   `json:"material_expires,omitempty"`
	Aliases            []string `json:"aliases"`
	Use                *KeyUse  `json:"use,omitempty"` // of key describe
	Answered
}

// View is the key of an answer.
func (m KeyMetadata) View(r client.Response) Key {
	return Key{
		ID: m.KeyId, ARN: m.Arn, State: m.KeyState, Spec: m.KeySpec, Usage: m.KeyUsage, Origin: m.Origin,
		ProtectionLevel: m.ProtectionLevel, Description: m.Description, Creator: m.Creator, Created: m.CreationDate,
		Deleted: m.DeleteDate, PrimaryVersion: m.PrimaryKeyVersion, Rotation: m.AutomaticRotation,
		RotationInterval: m.RotationInterval, LastRotation: m.LastRotationDate, NextRotation: m.NextRotationDate,
		DeletionProtection: m.DeletionProtection, ProtectedBecause: m.DeletionProtectionDescription, MaterialExpires: m.MaterialExpireTime, Aliases: []string{}, Answered: AnsweredBy(r),
	}
}

// Write shows all of a key.
func (k Key) Write(w io.Writer) {
	rotation := k.Rotation
	if k.RotationInterval != "" {
		rotation += " every " + wholeDays(k.RotationInterval)
	}
	var used, gaps string
	if k.Use != nil {
		used, gaps = k.Use.When(k.Use.LastUse), k.Use.Gaps()
	}
	Fields(w,
		"key", k.ID,
		"arn", k.ARN,
		"aliases", strings.Join(k.Aliases, ", "),
		"state", k.State,
		"to be deleted", k.Deleted,
		"spec", k.Spec+"  "+k.Usage,
		"origin", k.Origin+"  "+k.ProtectionLevel,
		"material expires", k.MaterialExpires,
		"description", k.Description,
		"created", k.Created+"  by "+k.Creator,
		"version", k.PrimaryVersion,
		"rotation", rotation,
		"last rotation", k.LastRotation,
		"next rotation", k.NextRotation,
		"deletion", k.protection(),
		"last used", used,
		"not counted", gaps,
	)
}

func (k Key) protection() string {
	switch {
	case k.DeletionProtection != "Enabled":
		return ""
	case k.ProtectedBecause != "":
		return "protected: " + k.ProtectedBecause
	}
	return "protected"
}

// wholeDays is a time in seconds, as the API tells it, in days if they are whole.
func wholeDays(interval string) string {
	const day = 24 * 60 * 60
	seconds, err := strconv.ParseInt(strings.TrimSuffix(interval, "s"), 10, 64)
	if err != nil || seconds%day != 0 {
		return interval
	}
	return strconv.FormatInt(seconds/day, 10) + "d"
}

// short is the id as long as people need it.
func (k Key) short() string {
	if len(k.ID) < 8 {
		return k.ID
	}
	return k.ID[:8] + "…"
}

// Preview shows what a verb is about to change.
func (k Key) Preview(w io.Writer, ref string, lines ...string) {
	fmt.Fprintf(w, "%s  (key %s, %s)\n\n", ref, k.short(), k.State)
	aliases := "none"
	if len(k.Aliases) > 0 {
		aliases = strings.Join(k.Aliases, ", ")
	}
	pairs := []string{"  aliases", aliases, "  description", k.Description, "  created", k.Created}
	if k.Use != nil {
		pairs = append(pairs, k.Use.preview()...)
	}
	Fields(w, append(pairs, lines...)...)
}

// Bounds of the days between `key delete` and the end of a key (API page
// ScheduleKeyDeletion).
const (
	MinDeletionDays     = 7
	MaxDeletionDays     = 366
	DefaultDeletionDays = 30
)

// RefuseStates is what a dry run says about a key in one of these states.
func RefuseStates(k Key, verb string, states ...string) error {
	if slices.Contains(states, k.State) {
		return Fail(ExitFailed, fmt.Errorf("key %s is %s; %s is not possible then", k.ID, k.State, verb))
	}
	return nil
}

// Unprotected refuses a key that cannot be deleted.
func Unprotected(k Key) error {
	if k.DeletionProtection == "Enabled" {
		return Fail(ExitFailed, fmt.Errorf("key %s is protected from being deleted; take that away first: meridian key protect %s --off", k.ID, k.ID))
	}
	return nil
}

// KeySpecs are the key specs of the API, and what their versions are.
var KeySpecs = []struct {
	Name      string
	Algorithm crypto.Algorithm
}{
	{"Aliyun_AES_256", crypto.AlgorithmXAES256GCM},
	{"Aliyun_SM4", crypto.AlgorithmXSM4GCM},
	{"RSA_2048", crypto.AlgorithmRSA2048},
	{"RSA_3072", crypto.AlgorithmRSA3072},
	{"EC_P256", crypto.AlgorithmECP256},
	{"EC_P256K", crypto.AlgorithmECP256K},
	{"EC_SM2", crypto.AlgorithmSM2},
}

// AlgorithmOf is what the versions of keys of a spec are; 0 for one that is not
// known here.
func AlgorithmOf(spec string) crypto.Algorithm {
	for _, s := range KeySpecs {
		if s.Name == spec {
			return s.Algorithm
		}
	}
	return 0
}

// OriginExternal is the origin of keys whose material is imported.
const OriginExternal = "EXTERNAL"
