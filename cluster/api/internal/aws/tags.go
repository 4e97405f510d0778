package aws

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"meridian/cluster/api/internal/wire"
	"meridian/store/policy"
)

// The limits of AWS.
const (
	maxTags          = 50
	maxTagKeyChars   = policy.MaxTagKeyChars
	maxTagValueChars = policy.MaxTagValueChars
)

// reservedTagPrefix is reserved in any case.
const reservedTagPrefix = "aws:"

func translateTag(x *Exchange) {
	translateKeyOnly(x)
	if x.passTags() == nil {
		x.rejectAs(typeValidation, wire.Missing("Tags"))
	}
}

type tag struct{ TagKey, TagValue string }

// passTags checks the rules that only AWS has, or reports with another error type. The action checks the others.
func (x *Exchange) passTags() []tag {
	tags := passList[tag](x, "Tags")
	for _, t := range tags {
		x.checkLength("TagKey", t.TagKey, 1, maxTagKeyChars)
		x.checkLength("TagValue", t.TagValue, 0, maxTagValueChars)
		if strings.HasPrefix(strings.ToLower(t.TagKey), reservedTagPrefix) {
			x.reject(wire.Invalid("Tags", "keys that start with "+reservedTagPrefix+" are reserved"))
		}
	}
	return tags
}

// translateUntag accepts reserved keys, because the other API can set them.
func translateUntag(x *Exchange) {
	translateKeyOnly(x)
	keys := passList[string](x, "TagKeys")
	if keys == nil {
		x.rejectAs(typeValidation, wire.Missing("TagKeys"))
	}
	for _, key := range keys {
		x.checkLength("TagKeys", key, 1, maxTagKeyChars)
	}
}

func (x *Exchange) checkLength(field, value string, low, high int) {
	if n := utf8.RuneCountInString(value); n < low || n > high {
		x.rejectAs(typeValidation, wire.Invalid(field, fmt.Sprintf("it must have %d to %d characters", low, high)))
	}
}
