package cli

import (
	"strings"
	"testing"
)

func TestOnlyTheTimesOfDateConditionsAreNormalized(t *testing.T) {
	for _, document := range []string{ // An underscore is a space that must become a T.
		`{"DateLessThan": {"acs:CurrentTime": "2030-01-02_03:04:05Z"}}`,
		`{"DateEqualsIfExists" : {"a": ["2030-01-02_03:04:05+08:00", "2031-01-02_03:04:05Z"]}}`,
		`{"DateLessThan": {"a": "2030-01-02T03:04:05Z"}, "StringEquals": {"DateOf": "2030-01-02 03:04:05Z"}}`,
		`{"StringEquals": {"a": "\"DateLessThan\": {\"a\": \"2030-01-02 03:04:05Z\"}"}}`,
	} {
		got := NormalizePolicyTimes([]byte(strings.ReplaceAll(document, "_", " ")))
		if want := strings.ReplaceAll(document, "_", "T"); string(got) != want {
			t.Errorf("got %s; want %s", got, want)
		}
	}
}
