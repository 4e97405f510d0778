package cli

import (
	"strings"
	"testing"
)

// Version 0.7.0 ignored "pid" and "Partner", so a file may have any value there. It already read "partner".
func TestRegionsFileMayHaveTheFieldsThatEarlierReleasesIgnored(t *testing.T) {
	for text, isValid := range map[string]bool{
		"pid: none\nregions: [{id: a, endpoints: ['https://a']}]":  true,
		"pid: [1]\nregions: [{id: a, endpoints: ['https://a']}]":   true,
		"regions: [{id: a, endpoints: ['https://a'], Partner: b}]": true,
		"regions: [{id: a, endpoints: ['https://a'], partner: b}]": false,
	} {
		if _, err := ReadRegions(strings.NewReader(text), "regions.yaml"); (err == nil) != isValid {
			t.Errorf("%q: got the error %v, want the file to be valid: %v", text, err, isValid)
		}
	}
}
