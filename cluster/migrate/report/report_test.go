package report

import (
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// If a migration passes data keys in plaintext, its report says that they left the regions. It does so even before the
// run's first checkpoint.
func TestReportOfPlaintext(t *testing.T) {
	r, err := New(t.Context(), "j", journal.Header{Method: journal.MethodPlaintext}, journal.History{}, 10)
	if err != nil || !r.Plaintext || r.Done {
		t.Errorf("the report is %+v, %v; want an unfinished run that exposed plaintext", r, err)
	}
	var page strings.Builder
	if err := r.Markdown(&page); err != nil || !strings.Contains(page.String(), "| plaintext outside the regions | yes: ") {
		t.Errorf(`the page is %s, %v; want it to contain "| plaintext outside the regions | yes: " and no error`,
			page.String(), err)
	}
}

// Row ids, failure reasons and file names are escaped, so that they cannot inject Markdown or HTML.
func TestReportEscapesUserText(t *testing.T) {
	for text, want := range map[string]string{
		"<b>x</b>": `\<b\>x\</b\>`, "[a](b)": `\[a\](b)`, "a|b": `a\|b`, "&amp;": `\&amp;`, "`a`_b_": "\\`a\\`\\_b\\_", "a\n# b": "a # b",
	} {
		r := Report{Codes: []CodeCount{{rowfile.CodeSyntax, 1}}, Failures: []journal.Failure{{ID: text, Reason: text}}}
		r.Input.Name, r.Output.Name = text, text
		var page strings.Builder
		if err := r.Markdown(&page); err != nil || strings.Count(page.String(), want) != 4 {
			t.Errorf("%q: Markdown returned %v\n%s\nwant %q four times", text, err, &page, want)
		}
	}
}

// The report's summary of a finished run also says whether the run has been rolled back, partly or fully.
func TestStateOfARollback(t *testing.T) {
	const partly = "done, and partly rolled back, or redone after a rollback: rollback --dry-run counts the moved rows"
	for want, rollback := range map[string]undo.Status{
		"done": {},
		partly: {Begun: true},
		"done, and rolled back except for 1 rows": {Begun: true, Ended: true, Left: 1},
		"done, and rolled back":                   {Begun: true, Ended: true},
	} {
		if got := State(true, journal.RunStatus{}, rollback); got != want {
			t.Errorf("%+v: %q, want %q", rollback, got, want)
		}
	}
}

// A migration through an --exec program has no undo file. A migration of a directory has one, even if the directory is
// named "exec keys" and so looks like a program. Only a directory's journal header has the glob option.
func TestReportNamesAnUndoFileOnlyIfTheRunHasOne(t *testing.T) {
	for want, header := range map[string]journal.Header{
		"":       {Input: "exec ./keys"},
		"j.undo": {Input: "exec keys", Options: map[string]string{journal.OptionGlob: "*"}},
	} {
		r, err := New(t.Context(), "j", header, journal.History{}, 10)
		if err != nil || r.Output.Name != want || !r.InPlace {
			t.Errorf("%s: got %+v, %v; want a run in place with the output %q", header.Input, r, err, want)
		}
		var page strings.Builder
		if err := r.Markdown(&page); err != nil || strings.Contains(page.String(), "undo") != (want != "") {
			t.Errorf("%s: got %v\n%s\nwant the undo file %q", header.Input, err, &page, want)
		}
	}
}
