package apitest

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
)

// A batch action, such as BatchEncrypt, uses the same sample parameters (its fixture) as its single-item action, such
// as Encrypt. See callAsItem.
func init() {
	for _, a := range KMSActions {
		if a.Single != nil {
			Fixtures[a.Name] = Fixtures[a.Single.Name]
		}
	}
}

// callAsItem sends the given parameters as the only item of a batch, and returns the item's result as if it were the
// whole response. So the tests that loop over all actions can expect BatchEncrypt to behave like Encrypt, for example.
func (h *Harness) callAsItem(tb testing.TB, w RequestStyle, action string, p Params) Reply {
	tb.Helper()
	outer := Params{"Items": JSONArray(tb, With(p, "Reason", "-"))}
	if p["Reason"] != "" {
		outer["Reason"] = p["Reason"]
	}
	r := h.Serve(tb, h.Server, w, h.Request(w, action, outer))
	if r.Code != "" {
		return r
	}
	item := r.Items()[0]
	item.Body["RequestId"] = r.Text("RequestId")
	return item
}

// Items returns the items of a batch's response, each like the response to a single call.
func (r Reply) Items() (all []Reply) {
	object, _ := r.Body["Items"].(map[string]any)
	list, _ := object["Item"].([]any)
	for _, fields := range list {
		item := r
		item.Body = maps.Clone(fields.(map[string]any))
		item.Code = item.Text("Code")
		all = append(all, item)
	}
	return all
}

func JSONArray(tb testing.TB, items ...Params) string {
	tb.Helper()
	text, err := json.Marshal(items)
	if err != nil {
		tb.Fatal(err)
	}
	return string(text)
}

// Codes returns the error code of each item, or OK.
func (r Reply) Codes() string {
	var codes []string
	for _, item := range r.Items() {
		if item.Code == "" {
			item.Code = "OK"
		}
		codes = append(codes, item.Code)
	}
	return strings.Join(codes, " ")
}
