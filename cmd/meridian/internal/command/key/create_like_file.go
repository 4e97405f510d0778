package key

import (
	"bytes"
	"encoding/json"
	"slices"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// maxKeyListBytes bounds the file of --like. It is enough for about half a million keys.
const maxKeyListBytes = 512 << 20

// readKeyList reads the JSON of `meridian key list`, and removes alias/default, which each region has for itself. It
// rejects a list that lacks a property of a key to create.
func readKeyList(s *cli.Session, path string) ([]kms.Key, error) {
	text, err := dataio.ReadTextInput(s, path, "the list of keys", maxKeyListBytes)
	if err != nil {
		return nil, err
	}
	var list keyList
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) { // only the keys, as jq selects them
		text = slices.Concat([]byte(`{"keys":`), text, []byte("}"))
	}
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, clierr.UsageError("--like: expected the whole output of meridian key list --output json: %v", err)
	}
	if len(list.Keys) == 0 {
		return nil, clierr.UsageError("--like: the file lists no keys; expected the output of meridian key list --output json")
	}
	seen := map[string]bool{}
	for i := range list.Keys {
		k := &list.Keys[i]
		k.Aliases = slices.DeleteFunc(k.Aliases, func(alias string) bool { return alias == protocol.FirstAlias })
		if property, permission := unknownProperty(*k); property != "" {
			return nil, clierr.UsageError("--like: the list does not show the %s of key %s; nothing was created. List "+
				"the keys again as a user with %s", property, k.ID, permission)
		}
		if field, value := unknownValue(*k); field != "" {
			return nil, clierr.UsageError("--like: key %s has the unknown %s %q; nothing was created", k.ID, field, value)
		}
		for _, name := range append([]string{k.ID}, k.Aliases...) {
			if seen[name] {
				return nil, clierr.UsageError("--like: the list has %q twice; list the keys again", name)
			}
			seen[name] = true
		}
	}
	return list.Keys, nil
}

// unknownProperty returns a property that --like needs but the list does not show, and the permission that reveals it.
func unknownProperty(k kms.Key) (property, permission string) {
	switch {
	case k.State == "":
		return "state", permissionDescribeKey
	case k.AliasesUnknown:
		return "aliases", permissionListAliases
	case k.State != "Enabled": // an older list may hide aliases silently, so only the state proves that a key is skipped
		return "", ""
	case k.Tags == nil:
		return "tags", permissionListTags
	case k.CustomPolicy == nil:
		return "policy", "kms:GetKeyPolicy"
	}
	return "", ""
}

// unknownValue returns a field of a listed key whose value Meridian never prints, as after a mistake in editing.
func unknownValue(k kms.Key) (field, value string) {
	states := []string{
		protocol.StateEnabled, protocol.StateDisabled, protocol.StatePendingDeletion, protocol.StatePendingImport,
	}
	isChoice := func(value string, choices []flagChoice) bool {
		return slices.ContainsFunc(choices, func(c flagChoice) bool { return c.apiValue == value })
	}
	for _, f := range []struct {
		name, value string
		isKnown     bool
	}{
		{"state", k.State, slices.Contains(states, k.State)},
		{"spec", k.Spec, crypto.AlgorithmOf(k.Spec) != 0},
		{"usage", k.Usage, isChoice(k.Usage, usageChoices)},
		{"origin", k.Origin, isChoice(k.Origin, originChoices)},
		{"automatic_rotation", k.Rotation, slices.Contains([]string{"Enabled", "Disabled", "Suspended"}, k.Rotation)},
		{"rotation_interval", k.RotationInterval, rotationIntervalForm.MatchString(k.RotationInterval)},
		{"deletion_protection", k.DeletionProtection, slices.Contains([]string{"Enabled", "Disabled"}, k.DeletionProtection)},
	} {
		if f.value != "" && !f.isKnown {
			return f.name, f.value
		}
	}
	return "", ""
}

// reasonToSkip says why --like creates no key like k, or returns "".
func reasonToSkip(k kms.Key) string {
	switch {
	case k.State != "Enabled":
		return "its state is " + k.State
	case k.Origin == cli.OriginExternal:
		return "its material is imported"
	case len(k.Aliases) == 0:
		return "it has no alias other than " + protocol.FirstAlias
	}
	return ""
}
