package cli

import (
	"encoding/json"
	"strings"
)

// CanonicalJSON reformats a document for comparison: one value per line, with object fields sorted by name. It returns
// invalid JSON unchanged.
func CanonicalJSON(document string) string {
	d := json.NewDecoder(strings.NewReader(document))
	d.UseNumber()
	var value any
	if d.Decode(&value) != nil {
		return document
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if e.Encode(value) != nil {
		return document
	}
	return b.String()
}
