package actions

import (
	"context"
	"encoding/json"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store/storepb"
)

func handleTagResource(ctx context.Context, c *Call) error {
	tags, err := parseTags(c.Params.Value("Tags"))
	if err != nil {
		return err
	}
	if len(tags) == 0 {
		return wire.Invalid("Tags", "it holds no tag")
	}
	id, err := c.authorizeTaggedKey(ctx)
	if err != nil {
		return err
	}
	return c.tagKeys(ctx, []crypto.KeyID{id}, tags)
}

func handleTagResources(ctx context.Context, c *Call) error {
	tags, err := c.parseNumberedTags()
	if err != nil {
		return err
	}
	ids, err := c.authorizeResourceKeys(ctx)
	if err != nil {
		return err
	}
	return c.tagKeys(ctx, ids, tags)
}

func handleUntagResource(ctx context.Context, c *Call) error {
	keys, err := parseTagKeys(c.Params.Value("TagKeys"))
	if err != nil {
		return err
	}
	id, err := c.authorizeTaggedKey(ctx)
	if err != nil {
		return err
	}
	return c.untagKeys(ctx, []crypto.KeyID{id}, keys, false)
}

func handleUntagResources(ctx context.Context, c *Call) error {
	keys, err := parseNumberedList(c.Params, "TagKey", maxTags)
	if err != nil {
		return err
	}
	for i, key := range keys {
		if problem := tagKeyProblem(key); problem != "" {
			return wire.Invalid("TagKey."+decimal(int64(i+1)), problem)
		}
	}
	all := isTrue(c.Params.Value("All")) && len(keys) == 0
	if len(keys) == 0 && !all {
		return wire.Missing("TagKey.1")
	}
	ids, err := c.authorizeResourceKeys(ctx)
	if err != nil {
		return err
	}
	return c.untagKeys(ctx, ids, keys, all)
}

// authorizeTaggedKey returns the ID in the parameter KeyId, and authorizes the action on that key.
func (c *Call) authorizeTaggedKey(ctx context.Context) (crypto.KeyID, error) {
	if c.Params.Value(paramKeyID) == "" {
		return crypto.KeyID{}, wire.Missing(paramKeyID)
	}
	return c.authorizeKeyWrite(ctx, paramKeyID, c.Action.Permissions[0])
}

func (c *Call) tagKeys(ctx context.Context, ids []crypto.KeyID, tags []*storepb.Tag) error {
	body := &storepb.TagKeys{KeyIds: keyIDsToBytes(ids), Tags: tags, Limit: maxTags}
	return c.proposeForKeys(ctx, &storepb.Command{Body: &storepb.Command_TagKeys{TagKeys: body}})
}

func (c *Call) untagKeys(ctx context.Context, ids []crypto.KeyID, tagKeys []string, all bool) error {
	body := &storepb.UntagKeys{KeyIds: keyIDsToBytes(ids), TagKeys: tagKeys, All: all}
	return c.proposeForKeys(ctx, &storepb.Command{Body: &storepb.Command_UntagKeys{UntagKeys: body}})
}

// proposeForKeys proposes a command on several keys. If it fails, its result names the key that caused the failure.
func (c *Call) proposeForKeys(ctx context.Context, command *storepb.Command) error {
	_, err := c.propose(ctx, command, writeSubject{})
	return err
}

func keyIDsToBytes(ids []crypto.KeyID) (all [][]byte) {
	for _, id := range ids {
		all = append(all, idBytes(id))
	}
	return all
}

// parseTagKeys parses a JSON list of tag keys, such as ["k"].
func parseTagKeys(text string) ([]string, error) {
	const name = "TagKeys"
	var keys []*string
	if err := json.Unmarshal([]byte(text), &keys); err != nil || len(keys) == 0 {
		return nil, wire.Invalid(name, "it must be a JSON list of tag keys")
	}
	if len(keys) > maxTags {
		return nil, wire.Invalid(name, "it has more than "+decimal(maxTags)+" tag keys")
	}
	all := make([]string, len(keys))
	for i, key := range keys {
		problem := "it must be a text"
		if key != nil {
			all[i] = *key
			problem = tagKeyProblem(*key)
		}
		if problem != "" {
			return nil, wire.Invalid(name, "entry "+decimal(int64(i+1))+": "+problem)
		}
	}
	return all, nil
}
