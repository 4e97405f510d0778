package resultschema

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, test := range []struct {
		line, stdout string
		matches      bool
	}{
		{"file recipient alias/a -o json", `{"recipient":"age1"}`, true},
		{"file recipient alias/a -o json", `{"recipient":1}`, false},
		{"file recipient alias/a --output json", `{"identity":"AGE"}`, false},
		{"file recipient alias/a --output=json", `age1`, false},
		{"file recipient alias/a", `age1`, true},
		{"completion bash -o json", `{}`, false},
	} {
		if err := Check(strings.Fields(test.line), test.stdout); (err == nil) != test.matches {
			t.Errorf("%s with %s: got %v, want a match: %t", test.line, test.stdout, err, test.matches)
		}
	}
}
