package actions_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

func TestListKeysPagesAndFiltersInOrderOfCreation(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	if r := h.OK(t, "ListKeys", nil); !strings.Contains(r.Raw, `"Keys":{"Key":[]}`) || r.Number("TotalCount") != 0 {
		t.Errorf("without keys: got %s; want an empty list and a total of 0", r.Raw)
	}
	apitest.Says(t, h.CallWithStyle(t, apitest.RequestStyle{Method: "GET", XML: true}, "ListKeys", nil), "<Keys></Keys>")
	var all []string
	states := []string{"Enabled", "Disabled", "PendingDeletion", "PendingImport", "Enabled"}
	for i := range 25 {
		all = append(all, h.KeyIn(t, states[i%len(states)]))
		h.Clock.Advance(time.Second)
	}
	page := func(p params) []string { return h.OK(t, "ListKeys", p).List("Keys", "Key", "KeyId") }
	if got := page(nil); !slices.Equal(got, all[:10]) {
		t.Errorf("first page %v; want %v", got, all[:10])
	}
	if got := page(params{"PageNumber": "3"}); !slices.Equal(got, all[20:]) {
		t.Errorf("third page %v; want %v", got, all[20:])
	}
	if got := page(params{"PageSize": "100"}); !slices.Equal(got, all) {
		t.Errorf("all: %v; want %v", got, all)
	}
	if got := page(params{"PageSize": "7", "PageNumber": "2"}); !slices.Equal(got, all[7:14]) {
		t.Errorf("second page of 7: %v; want %v", got, all[7:14])
	}
	for _, number := range []string{"4", "1000", "2147483647"} {
		r := h.OK(t, "ListKeys", params{"PageNumber": number, "PageSize": "10"})
		if len(r.List("Keys", "Key", "KeyId")) != 0 || r.Number("TotalCount") != 25 ||
			fmt.Sprint(r.Number("PageNumber")) != number {
			t.Errorf("page %s: got %s; want no keys, a total of 25, and that page number", number, r.Raw)
		}
	}
	if arn := h.OK(t, "ListKeys", nil).List("Keys", "Key",
		"KeyArn")[0]; arn != "acs:kms:cn-hangzhou:1234567890123456:key/"+all[0] {
		t.Errorf("the first ARN is %q; want %q", arn, "acs:kms:cn-hangzhou:1234567890123456:key/"+all[0])
	}
	checkFilters(t, h, all)
}

// checkFilters tests the filters of ListKeys. It is given the ids of all keys, whose states repeat every five keys:
// Enabled, Disabled, PendingDeletion, PendingImport, Enabled.
func checkFilters(t *testing.T, h *apitest.Harness, all []string) {
	every := func(start, step int) (ids []string) {
		for i := start; i < len(all); i += step {
			ids = append(ids, all[i])
		}
		return ids
	}
	enabled := slices.DeleteFunc(slices.Clone(all), func(id string) bool {
		i := slices.Index(all, id) % 5
		return i != 0 && i != 4
	})
	for filter, want := range map[string][]string{
		`[{"Key":"KeyState","Values":["Enabled"]}]`:                                                           enabled,
		`[{"Key":"KeyState","Values":["Disabled"]}]`:                                                          every(1, 5),
		`[{"Key":"KeyState","Values":["PendingImport","PendingImport"]}]`:                                     every(3, 5),
		`[{"Key":"KeyState","Values":["Unavailable"]}]`:                                                       {},
		`[{"Key":"KeyState","Values":["Disabled"]},{"Key":"KeySpec","Values":["Aliyun_AES_256","RSA_2048"]}]`: every(1, 5),
		`[{"Key":"KeyState","Values":["Disabled"]},{"Key":"KeyState","Values":["Enabled"]}]`:                  {},
		`[{"Key":"KeySpec","Values":["RSA_2048"]}]`:                                                           {},
		`[{"Key":"KeyUsage","Values":["ENCRYPT/DECRYPT"]},{"Key":"ProtectionLevel","Values":["SOFTWARE"]}]`:   all,
		`[{"Key":"CreatorType","Values":["User"]}]`:                                                           all,
		`[{"Key":"CreatorType","Values":["Service"]}]`:                                                        {},
		`[]`: all,
	} {
		r := h.OK(t, "ListKeys", params{"Filters": filter, "PageSize": "50"})
		if got := r.List("Keys", "Key", "KeyId"); !slices.Equal(got, want) || r.Number("TotalCount") != len(want) {
			t.Errorf("%s: %d keys, total %d, want %d", filter, len(got), r.Number("TotalCount"), len(want))
		}
	}
	r := h.OK(t, "ListKeys", params{"Filters": `[{"Key":"KeyState","Values":["Enabled"]}]`, "PageSize": "3",
		"PageNumber": "2"})
	if got := r.List("Keys", "Key", "KeyId"); !slices.Equal(got, enabled[3:6]) || r.Number("TotalCount") != len(enabled) {
		t.Errorf("the second page of enabled keys is %s; want %v and a total of %d", r.Raw, enabled[3:6], len(enabled))
	}
	value := `"Enabled"`
	for _, bad := range []string{
		`{}`, `null`, `[null]`, `[1]`, `[{}]`, `[{"Key":"Color","Values":["red"]}]`,
		`[{"Key":"keystate","Values":["Enabled"]}]`, `[{"Key":"KeyState"}]`,
		`[{"Key":"KeyState","Values":[]}]`, `[{"Key":"KeyState","Values":"Enabled"}]`,
		`[{"Key":"KeyState","Values":[1]}]`, `[{"Key":"KeyState","Values":["Enabled"],"Not":true}]`,
		`[{"Key":"KeyState","Values":[` + strings.Repeat(value+",", 10) + value + `]}]`,
		`[` + strings.Repeat(`{"Key":"KeyState","Values":["Enabled"]},`, 10) + `{"Key":"KeyState","Values":["Enabled"]}]`,
		`[{"Key":"KeyState","Values":["Enabled"]}] x`,
	} {
		r := h.Fails(t, protocol.CodeInvalidParameter, "ListKeys", params{"Filters": bad})
		if !strings.Contains(r.Message(), "Filters") {
			t.Errorf(`%s: ListKeys failed with %q; want it to contain "Filters"`, bad, r.Message())
		}
	}
}

// A page of 100 keys with descriptions of 8192 characters reaches the Go client in full. A user without permissions is
// denied.
func TestDescribeKeysReturnsAFullPageOfTheLongestDescriptions(t *testing.T) {
	b, _ := apitest.NewTrusting(t)
	longest := strings.Repeat("é", 8192)
	for range 100 {
		b.OK(t, "CreateKey", params{"Description": longest, "Origin": "EXTERNAL"})
	}
	b.NewKey(t)
	var response struct {
		Keys struct {
			Key []struct{ KeyMetadata map[string]string }
		}
		TotalCount int
	}
	_, err := b.Client.CallMeridian(t.Context(), "DescribeKeys", params{
		"PageSize": "100",
		"Filters":  `[{"Key":"KeyState","Values":["PendingImport"]}]`,
	}, &response)
	keys := response.Keys.Key
	if err != nil || response.TotalCount != 100 || len(keys) != 100 {
		t.Fatalf("got %d of %d keys and the error %v; want 100 of 100", len(keys), response.TotalCount, err)
	}
	if got := keys[99].KeyMetadata["Description"]; got != longest {
		t.Errorf("the last description has %d bytes; want the original, with %d", len(got), len(longest))
	}
	b = b.As(t, b.NewUser(t))
	b.Own(t, protocol.CodeForbiddenNoPermission, "DescribeKeys", nil)
}

func TestListAliasesPagesInOrderOfName(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	first, second := h.NewKey(t), h.NewKey(t)
	for _, list := range []apitest.Reply{h.OK(t, "ListAliases", nil),
		h.OK(t, "ListAliasesByKeyId", params{"KeyId": first})} {
		if !strings.Contains(list.Raw, `"Aliases":{"Alias":[]}`) || list.Number("TotalCount") != 0 {
			t.Errorf("without aliases: got %s; want an empty list and a total of 0", list.Raw)
		}
	}
	var all, ofFirst []string
	// Multiplying by 7 shuffles the names, so that they are not created in sorted order.
	for i := range 24 {
		name, key := fmt.Sprintf("alias/n-%02d", (i*7)%24), second
		if i%3 == 0 {
			key = first
			ofFirst = append(ofFirst, name)
		}
		all = append(all, name)
		h.OK(t, "CreateAlias", params{"AliasName": name, "KeyId": key})
	}
	slices.Sort(all)
	slices.Sort(ofFirst)
	r := h.OK(t, "ListAliases", params{"PageSize": "9", "PageNumber": "2"})
	got := r.List("Aliases", "Alias", "AliasName")
	if !slices.Equal(got, all[9:18]) || r.Number("TotalCount") != 24 || r.Number("PageSize") != 9 {
		t.Errorf("the second page is %s; want %v, a total of 24 and a page size of 9", r.Raw, all[9:18])
	}
	if arn := r.List("Aliases", "Alias", "AliasArn")[0]; arn != "acs:kms:cn-hangzhou:1234567890123456:"+all[9] {
		t.Errorf("the page's first ARN is %q; want %q", arn, "acs:kms:cn-hangzhou:1234567890123456:"+all[9])
	}
	r = h.OK(t, "ListAliasesByKeyId", params{"KeyId": first, "PageSize": "5"})
	if got := r.List("Aliases", "Alias", "AliasName"); !slices.Equal(got, ofFirst[:5]) ||
		r.Number("TotalCount") != len(ofFirst) {
		t.Errorf("the aliases of a key are %s; want %v and a total of %d", r.Raw, ofFirst[:5], len(ofFirst))
	}
	for _, key := range r.List("Aliases", "Alias", "KeyId") {
		if key != first {
			t.Errorf("the list has an alias of key %s; want only those of %s", key, first)
		}
	}
	r = h.OK(t, "ListAliasesByKeyId", params{"KeyId": first, "PageNumber": "9"})
	if len(r.List("Aliases", "Alias", "AliasName")) != 0 || r.Number("TotalCount") != len(ofFirst) {
		t.Errorf("a page past the end is %s; want no aliases and a total of %d", r.Raw, len(ofFirst))
	}
}

func TestDescribeRegionsListsTheOwnRegionAndItsPeers(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{}).NewUser(t) // a user without policies: DescribeRegions needs no permission
	got := h.OK(t, "DescribeRegions", nil).List("Regions", "Region", "RegionId")
	if want := []string{apitest.RegionID, "cn-shanghai-self"}; !slices.Equal(got, want) {
		t.Errorf("the regions are %v; want %v", got, want)
	}
	apitest.WantTexts(t, h.OK(t, "DescribeRegions", nil), "Paired", "false")
}
