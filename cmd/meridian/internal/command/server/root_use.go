package server

import (
	"context"
	"encoding/json"
	"slices"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cmd/meridian/internal/cli"
)

// rootUse asks all members when an access key of the root last signed a request; nil if none tells.
func rootUse(ctx context.Context, recall func(context.Context, cluster.Topic, []byte) []cluster.Recalled, ids []string) *cli.RootUse {
	var use cli.RootUse
	for _, id := range ids {
		question, _ := json.Marshal(access.Question{AccessKeyID: id}) // texts can't fail
		for _, r := range recall(ctx, access.Topic, question) {
			var a access.Answer
			if (r.Err != nil || json.Unmarshal(r.Answer, &a) != nil) && !slices.Contains(use.SilentNodes, r.Node) {
				use.SilentNodes = append(use.SilentNodes, r.Node)
			}
			if a.LastUsed.After(use.LastUsed) {
				use.LastUsed = a.LastUsed
			}
			if a.Since.After(use.KnownSince) {
				use.KnownSince = a.Since.UTC()
			}
		}
	}
	if use.KnownSince.IsZero() {
		return nil
	}
	return &use
}
