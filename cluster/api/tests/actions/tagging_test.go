package actions_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// tagTexts lists the tags of a key as key=value.
func tagTexts(tb testing.TB, h *apitest.Harness, key string) (all []string) {
	tb.Helper()
	r := h.OK(tb, "ListResourceTags", params{"KeyId": key})
	values := r.List("Tags", "Tag", "TagValue")
	for i, name := range r.List("Tags", "Tag", "TagKey") {
		all = append(all, name+"="+values[i])
	}
	return all
}

// TagResource and UntagResource change the same tags as TagResources and UntagResources, which take several keys.
func TestTags(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	second := h.NewKey(t)
	expect := func(key string, want ...string) {
		t.Helper()
		if got := tagTexts(t, h, key); !slices.Equal(got, want) {
			t.Errorf("the key has the tags %v, want %v", got, want)
		}
	}
	expect(key)
	h.OK(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"b","TagValue":"1"},{"TagKey":"a","TagValue":""}]`})
	expect(key, "a=", "b=1")
	h.OK(t, "TagResources", params{
		"ResourceType": "key",
		"ResourceId.1": key,
		"ResourceId.2": apitest.KMSARN + "key/" + second,
		"ResourceId.3": second,
		"Tag.1.Key":    "b", "Tag.1.Value": "2", "Tag.2.Key": "c",
	})
	expect(key, "a=", "b=2", "c=")
	expect(second, "b=2", "c=")
	h.OK(t, "UntagResource", params{"KeyId": key, "TagKeys": `["a","none"]`})
	expect(key, "b=2", "c=")
	h.OK(t, "UntagResources", params{
		"ResourceType": "key", "ResourceId.1": key, "ResourceId.2": second,
		"TagKey.1": "b", "All": "true", // All is ignored if tags are named.
	})
	expect(key, "c=")
	expect(second, "c=")
	h.OK(t, "UntagResources", params{"ResourceType": "key", "ResourceId.1": second, "All": "true"})
	expect(second)
}

// A call that tags or untags several keys changes all of them or none. Here one of the keys already has the maximum of
// 20 tags, or does not exist. The error for a missing key names that key.
func TestTagsOfSeveralKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	free := h.NewKey(t)
	full := h.NewKey(t)
	const gone = "ffffffff-ffff-4fff-bfff-ffffffffffff"
	p := params{"ResourceType": "key", "ResourceId.1": full}
	for i := range apitest.MaxTags {
		p[fmt.Sprintf("Tag.%d.Key", i+1)] = fmt.Sprintf("k%02d", i)
	}
	h.OK(t, "TagResources", p)
	one := params{"ResourceType": "key", "ResourceId.1": free, "Tag.1.Key": "k20"}
	h.Fails(t, protocol.CodeRejectedLimitExceeded, "TagResources", apitest.With(one, "ResourceId.2", full))
	h.FailsSaying(t, protocol.CodeForbiddenKeyNotFound, gone, "TagResources", apitest.With(one, "ResourceId.2", gone))
	h.Fails(t, protocol.CodeRejectedLimitExceeded, "TagResource", params{"KeyId": full, "Tags": `[{"TagKey":"k20"}]`})
	// The key has the maximum number of tags, but this call only replaces one of them, so it succeeds.
	h.OK(t, "TagResource", params{"KeyId": full, "Tags": `[{"TagKey":"k19","TagValue":"new"}]`})
	if got := tagTexts(t, h, free); len(got) != 0 {
		t.Errorf("the rejected calls have added the tags %v, want none", got)
	}
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "UntagResources",
		params{"ResourceType": "key", "ResourceId.1": full, "ResourceId.2": gone, "All": "true"})
	if got := tagTexts(t, h, full); len(got) != apitest.MaxTags {
		t.Errorf("the rejected call has left the tags %v, want all %d", got, apitest.MaxTags)
	}
}

func TestInvalidTagRequestsAreRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	numbered := params{"ResourceType": "key", "ResourceId.1": key, "Tag.1.Key": "a", "Tag.1.Value": "1"}
	const invalid, missing = protocol.CodeInvalidParameter, protocol.CodeMissingParameter
	inOtherRegion := "acs:kms:cn-shanghai:" + apitest.Account + ":key/" + key
	for _, c := range []struct {
		action string
		p      params
		code   string
		name   string // the parameter that the error must name
	}{
		{"TagResource", params{"KeyId": key, "Tags": "[]"}, invalid, "Tags"},
		{"TagResource", params{"KeyId": key, "SecretName": "s", "Tags": `[{"TagKey":"a"}]`}, invalid, "SecretName"},
		{"TagResource", params{"CertificateId": "c", "Tags": `[{"TagKey":"a"}]`}, invalid, "CertificateId"},
		{"UntagResource", params{"KeyId": key, "TagKeys": "[]"}, invalid, "TagKeys"},
		{"UntagResource", params{"KeyId": key, "TagKeys": `[""]`}, invalid, "TagKeys"},
		{"UntagResource", params{"KeyId": key, "TagKeys": `[null]`}, invalid, "TagKeys"},
		{"UntagResource", params{"KeyId": key, "TagKeys": `[1]`}, invalid, "TagKeys"},
		{"UntagResource", params{"KeyId": key, "TagKeys": `["` + strings.Repeat("x", 129) + `"]`}, invalid, "TagKeys"},
		{"UntagResource", params{"KeyId": key, "TagKeys": `["` + strings.Repeat(`x","`, 20) + `x"]`}, invalid, "TagKeys"},
		{"TagResources", apitest.With(numbered, "ResourceType", "secret"), invalid, "ResourceType"},
		{"TagResources", apitest.With(numbered, "Tag.2.Key", "a"), invalid, "Tag.2.Key"},
		{"TagResources", apitest.With(numbered, "Tag.1.Key", "aliyun:x"), invalid, "Tag.1"},
		{"TagResources", apitest.With(numbered, "Tag.1.Key", strings.Repeat("é", 129)), invalid, "Tag.1"},
		{"TagResources", apitest.With(numbered, "Tag.1.Value", strings.Repeat("é", 129)), invalid, "Tag.1"},
		{"TagResources", apitest.With(numbered, "Tag.1.Key", "-"), invalid, "Tag.1"},
		{"TagResources", apitest.With(numbered, "Tag.01.Key", "b"), invalid, "Tag"},
		{"TagResources", apitest.With(numbered, "ResourceId.1", "bell\a"), invalid, "ResourceId.1"},
		{"TagResources", apitest.With(numbered, "ResourceId.1", inOtherRegion),
			protocol.CodeInvalidParameterWrongRegion, ""},
		{"UntagResources", apitest.With(numbered, "All", "-", "TagKey.1", "-"), missing, "TagKey.1"},
		{"UntagResources", apitest.With(numbered, "All", "false"), missing, "TagKey.1"},
		{"UntagResources", apitest.With(numbered, "TagKey.1", "acs:x"), invalid, "TagKey.1"},
		{"ListTagResources", params{"ResourceType": "secret"}, invalid, "ResourceType"},
		{"ListTagResources", params{"ResourceType": "key", "NextToken": "!"}, invalid, "NextToken"},
		{"ListTagResources", params{"ResourceType": "key", "NextToken": "AAAAAAAAAAAAAAAAAAAAAA"}, invalid, "NextToken"},
		{"ListTagResources", params{"ResourceType": "key", "ResourceId.1": "bell\a"}, invalid, "ResourceId.1"},
	} {
		r := h.Call(t, c.action, c.p)
		if r.Code != c.code || !strings.Contains(r.Message(), c.name) {
			t.Errorf("%s %v: got %s, want %s naming %q", c.action, c.p, r.Raw, c.code, c.name)
		}
	}

	// The limits count characters, not bytes.
	h.OK(t, "TagResources", apitest.With(numbered, "Tag.1.Key", strings.Repeat("é", 128), "Tag.1.Value",
		strings.Repeat("é", 128)))
	h.OK(t, "UntagResource", params{"KeyId": key, "TagKeys": `["` + strings.Repeat("é", 128) + `"]`})
}

// ListTagResources returns one row for each tag, sorted by key and tag, in pages of at most 200 rows.
func TestListTagResources(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	var keys []string
	// Create 21 keys. The tags of 11 keys have the value 0, and those of the other 10 have the value 1.
	for i := range 21 {
		key := h.NewKey(t)
		p := params{"ResourceType": "key", "ResourceId.1": key}
		for n := range apitest.MaxTags {
			p[fmt.Sprintf("Tag.%d.Key", n+1)] = fmt.Sprintf("k%02d", n)
			p[fmt.Sprintf("Tag.%d.Value", n+1)] = fmt.Sprint(i % 2)
		}
		h.OK(t, "TagResources", p)
		keys = append(keys, key)
	}
	slices.Sort(keys)
	// list reads all pages of a query, and returns the rows as "KEY TAG".
	list := func(t *testing.T, wantRows int, filters ...string) (rows []string, pages int) {
		t.Helper()
		p := apitest.With(params{"ResourceType": "key"}, filters...)
		for more := true; more; pages++ {
			r := h.OK(t, "ListTagResources", p)
			ids := r.List("TagResources", "TagResource", "ResourceId")
			names := r.List("TagResources", "TagResource", "TagKey")
			for i := range ids {
				rows = append(rows, ids[i]+" "+names[i])
			}
			if len(ids) > apitest.TagRows {
				t.Errorf("a page has %d rows, want at most %d", len(ids), apitest.TagRows)
			}
			p["NextToken"] = r.Text("NextToken")
			more = p["NextToken"] != ""
		}
		if len(rows) != wantRows {
			t.Fatalf("got %d rows, want %d", len(rows), wantRows)
		}
		if !slices.IsSorted(rows) {
			t.Errorf("the rows are not sorted: %v", rows)
		}
		return rows, pages
	}

	t.Run("all keys", func(t *testing.T) {
		rows, pages := list(t, 21*apitest.MaxTags)
		if pages != 3 {
			t.Errorf("got %d pages, want 3", pages)
		}
		if want := keys[0] + " k00"; rows[0] != want {
			t.Errorf("the first row is %s, want %s", rows[0], want)
		}
	})
	t.Run("all tags of the keys that have a given tag", func(t *testing.T) {
		if _, pages := list(t, 11*apitest.MaxTags, "Tag.1.Key", "k00", "Tag.1.Value", "0"); pages != 2 {
			t.Errorf("got %d pages, want 2", pages)
		}
	})
	t.Run("a key must match every filter", func(t *testing.T) {
		list(t, 10*apitest.MaxTags, "Tag.1.Key", "k00", "Tag.2.Key", "k01", "Tag.2.Value", "1")
	})
	t.Run("a tag that no key has", func(t *testing.T) {
		list(t, 0, "Tag.1.Key", "none")
	})
	t.Run("given keys, of which unknown ones are skipped", func(t *testing.T) {
		list(t, 2*apitest.MaxTags, "ResourceId.1", keys[3], "ResourceId.2", keys[1],
			"ResourceId.3", "none", "ResourceId.4", apitest.AbsentKey)
	})
	t.Run("only an unknown key", func(t *testing.T) {
		list(t, 0, "ResourceId.1", "none")
	})
}

// Each request scans a bounded number of keys, so a search for a rare tag can return an empty page with a NextToken.
func TestSearchForARareTagTakesSeveralPages(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	h := apitest.NewHarness(t, api.Limits{Keys: 2 * apitest.TagScan})
	for range apitest.TagScan + 1 {
		h.OK(t, "CreateKey", params{"Tags": `[{"TagKey":"a","TagValue":"b"}]`})
	}
	p := params{"ResourceType": "key", "Tag.1.Key": "none"}
	r := h.OK(t, "ListTagResources", p)
	token := r.Text("NextToken")
	if token == "" || len(r.List("TagResources", "TagResource", "TagKey")) != 0 {
		t.Fatalf("the first page is %s, want no rows and a NextToken", r.Raw)
	}
	r = h.OK(t, "ListTagResources", apitest.With(p, "NextToken", token))
	if r.Text("NextToken") != "" {
		t.Errorf("the second page is %s, want no NextToken", r.Raw)
	}
}
