package server

import (
	"context"
	"encoding/json"
	"slices"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cmd/meridian/internal/cli"
)

// queryRootUse asks all members when any of the given root access keys last signed a request. The result lists the
// members that did not respond, and is nil if no member has the information.
func queryRootUse(
	ctx context.Context,
	queryMembers func(context.Context, cluster.Topic, []byte) []cluster.Recalled,
	ids []string,
) *cli.RootUse {
	var use cli.RootUse
	for _, id := range ids {
		request, _ := json.Marshal(access.Question{AccessKeyID: id}) // marshaling strings cannot fail
		for _, r := range queryMembers(ctx, access.Topic, request) {
			var a access.Answer
			failed := r.Err != nil || json.Unmarshal(r.Answer, &a) != nil
			if failed && !slices.Contains(use.SilentNodes, r.Node) {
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
