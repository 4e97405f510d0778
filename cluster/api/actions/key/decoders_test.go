package key

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto/fuzztest"
)

func FuzzTags(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, seed := range []string{`[]`, `[{"TagKey":"a","TagValue":"b"}]`, `[{"TagKey":"a"}]`, `[{"TagKey":"\ud800"}]`, `[null]`, `{}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		tags, err := parseTags(text, defaultTagLimits)
		if err != nil {
			return
		}
		if len(tags) > maxTags {
			t.Errorf("got %d tags; want at most %d", len(tags), maxTags)
		}
		for _, tag := range tags {
			if tag.Key == "" || actions.TextProblem(tag.Key+tag.Value, 0) != "" {
				t.Errorf("accepted the tag %q=%q; want a key that is not empty, and only valid characters", tag.Key, tag.Value)
			}
		}
	})
}

func FuzzFilters(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, seed := range []string{
		`[]`, `[{"Key":"KeyState","Values":["Enabled"]}]`, `[{"Key":"KeyState","Values":[null]}]`, `[[]]`, `null`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		list, err := parseFilters(text)
		if err == nil && len(list) > maxFilters {
			t.Errorf("parseFilters accepted %d filters; want at most %d", len(list), maxFilters)
		}
		for _, filter := range list {
			if filter.property == "" || len(filter.values) == 0 || len(filter.values) > maxFilterValues {
				t.Errorf("%q: accepted a filter on %q with %d values; want a property and 1 to %d values",
					text, filter.property, len(filter.values), maxFilterValues)
			}
		}
	})
}

// Each text is valid JSON, but is not a list, or has elements of the wrong type. The error must describe the expected
// form.
func TestJSONListsRejectOtherTypes(t *testing.T) {
	for _, text := range []string{`null`, `[1]`} {
		check := func(got, want error) {
			t.Helper()
			if got == nil || got.Error() != want.Error() {
				t.Errorf("%s: got the error %v, want %v", text, got, want)
			}
		}
		_, err := parseFilters(text)
		check(err, wire.Invalid("Filters", `it must be a JSON list of {"Key":...,"Values":[...]}`))
		_, err = parseTags(text, defaultTagLimits)
		check(err, wire.Invalid("Tags", `it must be a JSON list of {"TagKey":...,"TagValue":...}`))
		_, err = parseTagKeys(text, maxTags)
		check(err, wire.Invalid("TagKeys", "it must be a JSON list of tag keys"))
	}
}

// FuzzNumberedTags parses parameters such as Tag.1.Key=a&Tag.1.Value=b. Accepted tags must be valid and in order, and
// no parameter may be ignored. The input is a query string without its leading "Tag.".
func FuzzNumberedTags(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add("1.Key=team&Tag.1.Value=orders&Tag.2.Key=x")
	f.Add("01.Key=a")
	f.Add("1.Key=a&Tag.1.Colour=red")
	f.Fuzz(func(t *testing.T, text string) {
		var p wire.Params
		for i, pair := range strings.Split("Tag."+text, "&") {
			name, value, _ := strings.Cut(pair, "=")
			if _, twice := p.Get(name); !twice && i < 256 {
				p = append(p, wire.Param{Name: name, Value: value})
				slices.SortFunc(p, func(a, b wire.Param) int { return strings.Compare(a.Name, b.Name) })
			}
		}
		tags, err := parseNumberedTags((&actions.Call{Params: p}))
		if err != nil {
			return
		}
		named := 0
		for i, tag := range tags {
			if tagProblem(tag.Key, tag.Value, defaultTagLimits) != "" ||
				p.Value("Tag."+actions.Decimal(int64(i+1))+".Key") != tag.Key {
				t.Errorf("%q gives the tag %q=%q at number %d; want a valid tag with the key that was sent",
					text, tag.Key, tag.Value, i+1)
			}
			named++
			if _, sent := p.Get("Tag." + actions.Decimal(int64(i+1)) + ".Value"); sent {
				named++
			}
		}
		if named != len(p.Prefix("Tag.")) || len(tags) > maxTags {
			t.Errorf("%q: %d tags use %d of %d parameters; want all of them, in at most %d tags",
				text, len(tags), named, len(p.Prefix("Tag.")), maxTags)
		}
	})
}

// FuzzNumberedList parses parameters such as TagKey.1=a&TagKey.2=b. An accepted list must have one non-empty value for
// each parameter. The input is a query string without its leading "TagKey.".
func FuzzNumberedList(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add("1=a&TagKey.2=b")
	f.Add("0=a")
	f.Add("1=")
	f.Fuzz(func(t *testing.T, text string) {
		var p wire.Params
		for pair := range strings.SplitSeq("TagKey."+text, "&") {
			name, value, _ := strings.Cut(pair, "=")
			if _, twice := p.Get(name); !twice {
				p = append(p, wire.Param{Name: name, Value: value})
				slices.SortFunc(p, func(a, b wire.Param) int { return strings.Compare(a.Name, b.Name) })
			}
		}
		values, err := parseNumberedList(p, "TagKey", maxTags)
		if err == nil && (len(values) != len(p.Prefix("TagKey.")) || slices.Contains(values, "") || len(values) > maxTags) {
			t.Errorf("%q was accepted as %q; want one non-empty value for each parameter, and at most maxTags",
				text, values)
		}
	})
}

func FuzzTagKeys(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add(`["team","x"]`)
	f.Add(`[null]`)
	f.Fuzz(func(t *testing.T, text string) {
		keys, err := parseTagKeys(text, maxTags)
		if err == nil && (len(keys) > maxTags || slices.ContainsFunc(keys, func(key string) bool { return tagKeyProblem(key) != "" })) {
			t.Errorf("%q was accepted as %q; want at most maxTags valid tag keys", text, keys)
		}
	})
}
