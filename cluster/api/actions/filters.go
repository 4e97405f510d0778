package actions

import (
	"encoding/json"
	"slices"
	"time"

	"meridian/cluster/api/wire"
	"meridian/store"
)

// Limits of the filters of ListKeys.
const (
	maxFilters      = 10
	maxFilterValues = 10
)

// filters narrows ListKeys: a key must pass every one of them.
type filters []filter

// filter lets a key pass whose property has one of the values.
type filter struct {
	property string
	values   []string
}

// filterProperties are the properties that a filter may name.
var filterProperties = []string{"KeyState", "KeySpec", "KeyUsage", "ProtectionLevel", "CreatorType"}

// parseFilters reads [{"Key":"KeyState","Values":["Enabled"]}].
func parseFilters(text string) (filters, error) {
	const name = "Filters"
	if text == "" {
		return nil, nil
	}
	var rows []map[string]any
	if err := json.Unmarshal([]byte(text), &rows); err != nil || rows == nil {
		return nil, wire.Invalid(name, `it must be a JSON list of {"Key":...,"Values":[...]}`)
	}
	if len(rows) > maxFilters {
		return nil, wire.Invalid(name, "it has more than "+decimal(maxFilters)+" entries")
	}
	list := make(filters, len(rows))
	for i, row := range rows {
		fault := ""
		list[i], fault = parseFilter(row)
		if fault != "" {
			return nil, wire.Invalid(name, "entry "+decimal(int64(i+1))+": "+fault)
		}
	}
	return list, nil
}

// parseFilter reads one entry and says what is wrong with it.
func parseFilter(row map[string]any) (f filter, fault string) {
	for member := range row {
		if member != "Key" && member != "Values" {
			return f, "only Key and Values belong in it"
		}
	}
	f.property, _ = row["Key"].(string)
	if !slices.Contains(filterProperties, f.property) {
		return f, "Key must be KeyState, KeySpec, KeyUsage, ProtectionLevel or CreatorType"
	}
	values, ok := row["Values"].([]any)
	if !ok || len(values) == 0 || len(values) > maxFilterValues {
		return f, "Values must be a list of 1 to " + decimal(maxFilterValues) + " texts"
	}
	for _, v := range values {
		text, ok := v.(string)
		if !ok {
			return f, "Values must be texts"
		}
		f.values = append(f.values, text)
	}
	return f, ""
}

// at is the filter for the store, for keys as they are now; nil if every key passes, so that no key is read for nothing.
func (fs filters) at(now time.Time) *store.KeyFilter {
	if len(fs) == 0 {
		return nil
	}
	if creators := fs.allowed("CreatorType"); creators != nil && !slices.Contains(creators, "User") { // no service makes keys here
		return &store.KeyFilter{States: []string{}}
	}
	return &store.KeyFilter{Now: now,
		States: fs.allowed("KeyState"), Specs: fs.allowed("KeySpec"), Usages: fs.allowed("KeyUsage"), ProtectionLevels: fs.allowed("ProtectionLevel")}
}

// allowed are the values that all filters of a property have; nil if there is no such filter.
func (fs filters) allowed(property string) (values []string) {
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
