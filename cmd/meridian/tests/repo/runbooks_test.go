package repo

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/russross/blackfriday/v2"
)

const (
	runbooksDir   = "docs/runbooks"
	runbooksIndex = "README.md"
)

// runbookNames returns the file names of the runbooks, without their index.
func runbookNames(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(repoRoot, runbooksDir, "*.md"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d runbooks (%v), want at least one", len(files), err)
	}
	for _, file := range files {
		if name := filepath.Base(file); name != runbooksIndex {
			names = append(names, name)
		}
	}
	return names
}

func TestIndexListsEveryRunbook(t *testing.T) {
	index := readFile(t, path.Join(runbooksDir, runbooksIndex))
	for _, name := range runbookNames(t) {
		if !strings.Contains(index, "]("+name+")") {
			t.Errorf("%s/%s has no link to %s", runbooksDir, runbooksIndex, name)
		}
	}
}

// In the index of runbooks, a link is bold if and only if an alert with the severity "page" refers to that runbook.
func TestIndexShowsRunbooksOfPagingAlertsInBold(t *testing.T) {
	index := readFile(t, path.Join(runbooksDir, runbooksIndex))
	alerts := strings.Split(readFile(t, "deploy/alerts/meridian.rules.yml"), "- alert:")
	for _, name := range runbookNames(t) {
		pages := slices.ContainsFunc(alerts, func(alert string) bool {
			return strings.Contains(alert, "severity: page") && strings.Contains(alert, path.Join(runbooksDir, name))
		})
		if isBold := strings.Contains(index, "]("+name+")**"); isBold != pages {
			t.Errorf("%s: its link in the index is bold: %t, but one of its alerts pages: %t", name, isBold, pages)
		}
	}
}

// The console's template runbooks.html must match the rendered pages of docs/runbooks. The console needs this copy,
// because it shows the runbooks without a network, and a Go file can embed nothing outside its own directory.
func TestConsoleHasTheRunbooks(t *testing.T) {
	var sections bytes.Buffer
	for _, name := range runbookNames(t) {
		source := readFile(t, path.Join(runbooksDir, name))
		fmt.Fprintf(&sections, "\n<section class=\"card runbook\" id=%q>\n", strings.TrimSuffix(name, ".md"))
		parameters := blackfriday.HTMLRendererParameters{HeadingLevelOffset: 1}
		renderer := &runbookRenderer{HTMLRenderer: blackfriday.NewHTMLRenderer(parameters)}
		sections.Write(blackfriday.Run([]byte(source), blackfriday.WithRenderer(renderer)))
		for i, page := range renderer.footnotes {
			fmt.Fprintf(&sections, "<p class=\"muted small\">[%d] %s</p>\n", i+1, html.EscapeString(page))
		}
		sections.WriteString("</section>\n")
	}
	checkGenerated(t, "cmd/meridian/internal/console/templates/runbooks.html",
		"{{/* Generated from "+runbooksDir+" by go test ./cmd/meridian/tests/repo -update. DO NOT EDIT. */}}\n"+
			"{{define \"content\"}}\n<h1>Runbooks</h1>\n"+
			strings.ReplaceAll(sections.String(), "{{", "&#123;{")+"{{end}}\n")
}

// runbookRenderer turns a link to another runbook into a link to an anchor. A link to any other page becomes plain
// text, with a footnote.
type runbookRenderer struct {
	*blackfriday.HTMLRenderer
	footnotes []string // the paths of the other pages
}

func (r *runbookRenderer) RenderNode(w io.Writer, node *blackfriday.Node, entering bool) blackfriday.WalkStatus {
	if node.Type != blackfriday.Link {
		return r.HTMLRenderer.RenderNode(w, node, entering)
	}
	file, _, _ := strings.Cut(string(node.Destination), "#")
	target := path.Join(runbooksDir, file)
	switch {
	case file == "": // A link within the same runbook becomes plain text, because runbooks are short.
	case path.Dir(target) == runbooksDir && entering:
		fmt.Fprintf(w, `<a href="#%s">`, strings.TrimSuffix(file, ".md"))
	case path.Dir(target) == runbooksDir:
		fmt.Fprint(w, "</a>")
	case !entering:
		if !slices.Contains(r.footnotes, target) {
			r.footnotes = append(r.footnotes, target)
		}
		_, _ = fmt.Fprintf(w, `<sup class="muted">[%d]</sup>`, slices.Index(r.footnotes, target)+1) // w is a buffer
	}
	return blackfriday.GoToNext
}
