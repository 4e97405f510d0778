package target

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/config"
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

func TestErrorsOfARegionsFileAreBounded(t *testing.T) {
	_, err := ReadRegions(strings.NewReader("regions: ["+strings.Repeat("{},", 1000)+"]"), "r.yaml")
	if got := strings.Count(fmt.Sprint(err), "id is missing"); got != config.MaxProblems {
		t.Errorf("got %d errors, want %d", got, config.MaxProblems)
	}
}

func TestLargeFileWithoutRegionsIsNotParsed(t *testing.T) {
	_, err := ReadRegions(strings.NewReader(strings.Repeat("[", 1<<20)), "r.yaml")
	if want := "r.yaml: the file lists no regions"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
