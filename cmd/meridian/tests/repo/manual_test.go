package repo

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// maxPathWords limits the pages that a new user has to read before going to production.
const maxPathWords = 6000

var numberedStep = regexp.MustCompile(`(?m)^\d+\. .*(?:\n +.*)*`)

// The path is the numbered list of the index. Each page that it links to counts in full, with its code blocks.
func TestThePathToProductionIsShort(t *testing.T) {
	words := map[string]int{}
	for _, step := range numberedStep.FindAllString(readFile(t, "docs/README.md"), -1) {
		links := link.FindAllStringSubmatch(step, -1)
		if len(links) == 0 {
			t.Errorf("the step %q links to no page", step)
		}
		for _, match := range links {
			file, _, _ := strings.Cut(match[1], "#")
			page := path.Join("docs", file)
			words[page] = len(strings.Fields(readFile(t, page)))
		}
	}
	if words["docs/operations/production.md"] == 0 {
		t.Fatalf("the numbered steps of docs/README.md do not lead to production.md: %v", words)
	}
	total := 0
	for _, count := range words {
		total += count
	}
	if total > maxPathWords {
		t.Errorf("the path to production has %d words, want at most %d: %v", total, maxPathWords, words)
	}
}
