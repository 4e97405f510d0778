package key

import (
	"context"
	"encoding/json"
	"strconv"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

var tagResourceAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionTagResource,
	Summary: "Sets tags on one key. Existing tags get the new values.",
	Params:  []actions.ParamSpec{actions.Required(tagsParam), taggedKeyParam, secretNameParam, certificateIDParam},
	Errors: keyErrors(
		protocol.CodeInvalidParameter, protocol.CodeRejectedLimitExceeded, protocol.CodeMissingParameter,
	),
	Handle: handleTagResource,
}

func handleTagResource(ctx context.Context, c *actions.Call) error {
	tags, err := parseTags(c.Params.Value("Tags"), tagLimits(c))
	if err != nil {
		return err
	}
	if len(tags) == 0 && !hasOwnTagRules(c) {
		return wire.Invalid("Tags", "it contains no tags")
	}
	id, err := authorizeTaggedKey(ctx, c)
	if err != nil || len(tags) == 0 {
		return err
	}
	return tagKeys(ctx, c, []crypto.KeyID{id}, tags)
}

var tagResourcesAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionTagResources,
	Summary: "Sets tags on several keys atomically.",
	Params:  []actions.ParamSpec{regionParam, resourceTypeParam, resourceIDsParam, numberedTagsParam},
	Errors: []string{
		protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameter, protocol.CodeRejectedLimitExceeded,
	},
	Handle:    handleTagResources,
	Authorize: withoutKey(authorizeResourceKeys),
}

func handleTagResources(ctx context.Context, c *actions.Call) error {
	tags, err := parseNumberedTags(c)
	if err != nil {
		return err
	}
	ids, err := authorizeResourceKeys(ctx, c)
	if err != nil {
		return err
	}
	return tagKeys(ctx, c, ids, tags)
}

var untagResourceAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionUntagResource,
	Summary: "Removes tags from one key. Tags that do not exist are ignored.",
	Params: []actions.ParamSpec{
		{Name: "TagKeys", Type: actions.TypeJSON, Required: true, Note: "list of tag keys, at most 20"}, taggedKeyParam,
		secretNameParam, certificateIDParam,
	},
	Errors: keyErrors(protocol.CodeInvalidParameter, protocol.CodeMissingParameter),
	Handle: handleUntagResource,
}

func handleUntagResource(ctx context.Context, c *actions.Call) error {
	keys, err := parseTagKeys(c.Params.Value("TagKeys"), tagLimits(c).PerKey)
	if err != nil {
		return err
	}
	if len(keys) == 0 && !hasOwnTagRules(c) {
		return wire.Invalid("TagKeys", reasonNoTagKeyList)
	}
	id, err := authorizeTaggedKey(ctx, c)
	if err != nil || len(keys) == 0 {
		return err
	}
	return untagKeys(ctx, c, []crypto.KeyID{id}, keys, false)
}

var untagResourcesAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionUntagResources,
	Summary: "Removes tags from several keys atomically.",
	Params: []actions.ParamSpec{
		regionParam, resourceTypeParam, resourceIDsParam,
		{Name: "TagKey", Type: actions.TypeList, Max: maxTags, Note: "TagKey.N"},
		{Name: "All", Type: actions.TypeBoolean, Default: "false", Note: "if true and no TagKey is given, remove all tags"},
	},
	Errors:    []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameter, protocol.CodeMissingParameter},
	Handle:    handleUntagResources,
	Authorize: withoutKey(authorizeResourceKeys),
}

func handleUntagResources(ctx context.Context, c *actions.Call) error {
	keys, err := parseNumberedList(c.Params, "TagKey", maxTags)
	if err != nil {
		return err
	}
	for i, key := range keys {
		if problem := tagKeyProblem(key); problem != "" {
			return wire.Invalid("TagKey."+actions.Decimal(int64(i+1)), problem)
		}
	}
	all := actions.IsTrue(c.Params.Value("All")) && len(keys) == 0
	if len(keys) == 0 && !all {
		return wire.Missing("TagKey.1")
	}
	ids, err := authorizeResourceKeys(ctx, c)
	if err != nil {
		return err
	}
	return untagKeys(ctx, c, ids, keys, all)
}

// hasOwnTagRules reports whether the rules at Conventions.Tags apply.
func hasOwnTagRules(c *actions.Call) bool { return c.Conventions.Tags != actions.TagLimits{} }

// authorizeTaggedKey returns the ID in the parameter KeyId, and authorizes the action on that key.
func authorizeTaggedKey(ctx context.Context, c *actions.Call) (crypto.KeyID, error) {
	if c.Params.Value(actions.ParamKeyID) == "" {
		return crypto.KeyID{}, wire.Missing(actions.ParamKeyID)
	}
	return c.AuthorizeKeyWrite(ctx, actions.ParamKeyID, c.Action.Permissions[0])
}

func tagKeys(ctx context.Context, c *actions.Call, ids []crypto.KeyID, tags []*storepb.Tag) error {
	body := &storepb.TagKeys{KeyIds: keyIDsToBytes(ids), Tags: tags, Limit: uint32(tagLimits(c).PerKey)}
	return proposeForKeys(ctx, c, &storepb.Command{Body: &storepb.Command_TagKeys{TagKeys: body}})
}

func untagKeys(ctx context.Context, c *actions.Call, ids []crypto.KeyID, tagKeys []string, all bool) error {
	body := &storepb.UntagKeys{KeyIds: keyIDsToBytes(ids), TagKeys: tagKeys, All: all}
	return proposeForKeys(ctx, c, &storepb.Command{Body: &storepb.Command_UntagKeys{UntagKeys: body}})
}

// proposeForKeys proposes a command on several keys. The error for a missing key names the key that the command's
// result reports.
func proposeForKeys(ctx context.Context, c *actions.Call, command *storepb.Command) error {
	_, err := c.Propose(ctx, command, actions.WriteSubject{})
	return err
}

func keyIDsToBytes(ids []crypto.KeyID) (all [][]byte) {
	for _, id := range ids {
		all = append(all, actions.IDBytes(id))
	}
	return all
}

const reasonNoTagKeyList = "it must be a JSON list of tag keys"

// parseTagKeys parses a JSON list of at most limit tag keys, such as ["k"].
func parseTagKeys(text string, limit int) ([]string, error) {
	const name = "TagKeys"
	var keys []*string
	if err := json.Unmarshal([]byte(text), &keys); err != nil || keys == nil {
		return nil, wire.Invalid(name, reasonNoTagKeyList)
	}
	if len(keys) > limit {
		return nil, wire.Invalid(name, "it has more than "+strconv.Itoa(limit)+" tag keys")
	}
	all := make([]string, len(keys))
	for i, key := range keys {
		problem := "it must be a string"
		if key != nil {
			all[i] = *key
			problem = tagKeyProblem(*key)
		}
		if problem != "" {
			return nil, wire.Invalid(name, "entry "+actions.Decimal(int64(i+1))+": "+problem)
		}
	}
	return all, nil
}
