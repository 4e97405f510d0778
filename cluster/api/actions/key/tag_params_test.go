package key

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
)

// numberedParams returns count parameters with different values. For the format "TagKey.%d", their names are TagKey.1,
// TagKey.2 and so on.
func numberedParams(format string, count int) (p wire.Params) {
	for i := 1; i <= count; i++ {
		p = append(p, wire.Param{Name: fmt.Sprintf(format, i), Value: fmt.Sprint("tag", i)})
	}
	slices.SortFunc(p, func(a, b wire.Param) int { return strings.Compare(a.Name, b.Name) })
	return p
}

func TestNumberedListHasALimit(t *testing.T) {
	if _, err := parseNumberedList(numberedParams("TagKey.%d", 3), "TagKey", 3); err != nil {
		t.Errorf("at the limit, got the error %v, want none", err)
	}
	_, err := parseNumberedList(numberedParams("TagKey.%d", 4), "TagKey", 3)
	if want := wire.Invalid("TagKey", "it has more than 3 entries"); err == nil || err.Error() != want.Error() {
		t.Errorf("above the limit, got the error %v, want %v", err, want)
	}
}

func TestNumberedListWithAGapIsRejected(t *testing.T) {
	_, err := parseNumberedList(wire.Params{{Name: "TagKey.1", Value: "a"}, {Name: "TagKey.3", Value: "c"}}, "TagKey", 3)
	want := wire.Invalid("TagKey", "its entries must be TagKey.1 to TagKey.2, without a gap")
	if err == nil || err.Error() != want.Error() {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

func TestNumberedTagsHaveALimit(t *testing.T) {
	if _, err := parseNumberedTags(&actions.Call{Params: numberedParams("Tag.%d.Key", maxTags)}); err != nil {
		t.Errorf("at the limit, got the error %v, want none", err)
	}
	_, err := parseNumberedTags(&actions.Call{Params: numberedParams("Tag.%d.Key", maxTags+1)})
	if want := wire.Invalid("Tag", "it has more than 20 tags"); err == nil || err.Error() != want.Error() {
		t.Errorf("above the limit, got the error %v, want %v", err, want)
	}
}
