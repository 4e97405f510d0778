package key

import (
	"encoding/json"
	"slices"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/store"
)

// Limits of the filters of ListKeys.
const (
	maxFilters      = 10
	maxFilterValues = 10
)

// keyFilters narrows ListKeys. A key must match every filter.
type keyFilters []keyFilter

// keyFilter matches the keys whose property has one of the values.
type keyFilter struct {
	property string
	values   []string
}

// filterProperties are the properties that a filter may name.
var filterProperties = []string{"KeyState", "KeySpec", "KeyUsage", "ProtectionLevel", "CreatorType"}

// parseFilters parses a JSON list such as [{"Key":"KeyState","Values":["Enabled"]}].
func parseFilters(text string) (keyFilters, error) {
	const name = "Filters"
	if text == "" {
		return nil, nil
	}
	var rows []map[string]any
	if err := json.Unmarshal([]byte(text), &rows); err != nil || rows == nil {
		return nil, wire.Invalid(name, `it must be a JSON list of {"Key":...,"Values":[...]}`)
	}
	if len(rows) > maxFilters {
		return nil, wire.Invalid(name, "it has more than "+actions.Decimal(maxFilters)+" entries")
	}
	list := make(keyFilters, len(rows))
	for i, row := range rows {
		problem := ""
		list[i], problem = parseFilter(row)
		if problem != "" {
			return nil, wire.Invalid(name, "entry "+actions.Decimal(int64(i+1))+": "+problem)
		}
	}
	return list, nil
}

// parseFilter parses one entry. If the entry is invalid, it returns the reason.
func parseFilter(row map[string]any) (f keyFilter, problem string) {
	for field := range row {
		if field != "Key" && field != "Values" {
			return f, "only the fields Key and Values are allowed"
		}
	}
	f.property, _ = row["Key"].(string)
	if !slices.Contains(filterProperties, f.property) {
		return f, "Key must be KeyState, KeySpec, KeyUsage, ProtectionLevel or CreatorType"
	}
	values, ok := row["Values"].([]any)
	if !ok || len(values) == 0 || len(values) > maxFilterValues {
		return f, "Values must be a list of 1 to " + actions.Decimal(maxFilterValues) + " strings"
	}
	for _, v := range values {
		text, ok := v.(string)
		if !ok {
			return f, "Values must be strings"
		}
		f.values = append(f.values, text)
	}
	return f, ""
}

// storeFilter converts the filters for the store, which evaluates key states at the time now. It returns nil if there
// are no filters, so that the store need not read every key.
func (fs keyFilters) storeFilter(now time.Time) *store.KeyFilter {
	if len(fs) == 0 {
		return nil
	}
	creators := fs.allowedValues("CreatorType")
	if creators != nil && !slices.Contains(creators, "User") { // all keys are created by users, so none matches
		return &store.KeyFilter{States: []string{}}
	}
	return &store.KeyFilter{Now: now,
		States:           fs.allowedValues("KeyState"),
		Specs:            fs.allowedValues("KeySpec"),
		Usages:           fs.allowedValues("KeyUsage"),
		ProtectionLevels: fs.allowedValues("ProtectionLevel")}
}

// allowedValues returns the intersection of all filters on a property, or nil if there is no such filter. An empty
// intersection is not nil, and matches no key.
func (fs keyFilters) allowedValues(property string) (values []string) {
	for _, f := range fs {
		if f.property != property {
			continue
		}
		if values == nil {
			values = slices.Sorted(slices.Values(f.values))
		}
		values = slices.DeleteFunc(values, func(v string) bool { return !slices.Contains(f.values, v) })
	}
	return values
}
