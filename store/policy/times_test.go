package policy

import (
	"strings"
	"testing"
)

func TestOnlyTheTimesOfDateConditionsAreNormalized(t *testing.T) {
	for _, condition := range []string{ // An underscore is a space that must become a T.
		`{"DateLessThan": {"acs:CurrentTime": "2030-01-02_03:04:05Z"}}`,
		`{"DateEqualsIfExists" : {"a": ["2030-01-02_03:04:05+08:00", "2031-01-02_03:04:05Z"]}}`,
		`{"ForAnyValue:DateEquals": {"kms:tag/{a}": "2030-01-02_03:04:05Z"}}`,
		`{"DateEquals": {"2030-01-02 03:04:05Z": ["next week", "2030-01-02T03:04:05\u002b08:00"]}}`,
		`{"DateLessThan": {"a": "2030-01-02T03:04:05Z"}, "StringEquals": {"DateOf": "2030-01-02 03:04:05Z"}}`,
		`{"StringEquals": {"a": "\"DateLessThan\": {\"a\": \"2030-01-02 03:04:05Z\"}"}}`,
		`{"DateLessThan": {"a": "2030-01-02 03:04:05Z"} is not JSON`,
	} {
		document := `{"Statement": [{"Condition": ` + condition + `, "Sid": "2030-01-02 03:04:05Z"}]}`
		got := NormalizeTimes(strings.ReplaceAll(document, "_", " "))
		if want := strings.ReplaceAll(document, "_", "T"); got != want {
			t.Errorf("got %s; want %s", got, want)
		}
	}
}
