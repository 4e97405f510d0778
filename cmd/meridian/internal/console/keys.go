package console

import (
	"context"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

const keysPerPage = 50

// keyStates are the choices of the search form.
var keyStates = []string{
	protocol.StateEnabled, protocol.StateDisabled, protocol.StatePendingImport, protocol.StatePendingDeletion,
}

// keysPage is the body of the list of keys.
type keysPage struct {
	States   []string
	IsSearch bool
	Named    string // the key that the search text names, if it is a whole alias or id
	Found    result[kms.FoundKeys]
	Pager    pager
}

func loadKeys(ctx context.Context, f *frame) keysPage {
	number, err := f.pageNumber()
	if err != nil {
		f.fail(err)
		return keysPage{}
	}
	q := kms.KeyQuery{
		Text:        withoutARN(strings.TrimSuffix(f.Param("alias"), "…")), // as the audit page shortens an id
		Description: f.Param("description"),
		TagKey:      f.Query.Get("tag"), // A tag may start or end with a space.
		TagValue:    f.Query.Get("value"),
		KeyState:    f.Param("state"),
		PreferExact: true,
		PageNumber:  number,
		PageSize:    keysPerPage,
	}
	page := keysPage{States: keyStates, IsSearch: q.Text+q.Description+q.TagKey+q.TagValue+q.KeyState != ""}
	page.Named = withAliasPrefix(q.Text)
	if q.TagKey == "" && q.TagValue != "" {
		page.Found.Failure = newFailure(clierr.UsageError("a search for a tag's value also needs the tag's name"))
		return page
	}
	page.Found = newResult(f.session.SearchKeys(ctx, q))
	page.Pager = f.newPager(number, keysPerPage, page.Found.Value.Total)
	var pairings []*kms.Pairing
	for _, k := range page.Found.Value.Keys {
		pairings = append(pairings, k.Pairing)
	}
	f.loadPairStatus(ctx, pairings...)
	for _, k := range page.Found.Value.Keys {
		f.correctKeyHome(k.Key)
	}
	return page
}

// withoutARN returns the key id or the alias in an ARN, and any other text unchanged. An alias has no colon.
func withoutARN(text string) string {
	if !strings.Contains(text, ":kms:") {
		return text
	}
	resource := text[strings.LastIndexByte(text, ':')+1:]
	return strings.TrimPrefix(resource, "key/")
}
