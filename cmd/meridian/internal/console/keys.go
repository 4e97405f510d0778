package console

import (
	"context"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/keyinfo"
)

const keysPerPage = 50

// keyStates are the choices of the search form.
var keyStates = []string{"Enabled", "Disabled", "PendingImport", "PendingDeletion"}

// keysPage is the body of the list of keys.
type keysPage struct {
	States   []string
	IsSearch bool
	Named    string // the key that the search text names, if it is a whole alias or id
	Found    result[keyinfo.Found]
	Pager    pager
}

func loadKeys(ctx context.Context, f *frame) keysPage {
	number, err := f.pageNumber()
	if err != nil {
		f.fail(err)
		return keysPage{}
	}
	q := keyinfo.Query{
		Text:     f.Param("alias"),
		TagName:  f.Query.Get("tag"), // A tag may start or end with a space.
		TagValue: f.Query.Get("value"),
		State:    f.Param("state"),
		Page:     number,
		PageSize: keysPerPage,
	}
	page := keysPage{States: keyStates, IsSearch: q.Text+q.TagName+q.TagValue+q.State != ""}
	page.Named = withAliasPrefix(q.Text)
	if q.TagName == "" && q.TagValue != "" {
		page.Found.Failure = newFailure(clierr.UsageError("a search for a tag's value also needs the tag's name"))
		return page
	}
	page.Found = newResult(keyinfo.Search(ctx, f.session, q))
	page.Pager = f.newPager(number, keysPerPage, page.Found.Value.Total)
	return page
}
