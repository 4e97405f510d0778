package dev

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cmd/meridian/internal/target"
)

// The programs that "meridian dev snippets" prints are identical to the code blocks in the manual. The manual only links
// to those for the classic SDKs.
func TestSnippetsMatchTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../../../docs/guides/clients.md")
	if err != nil {
		t.Fatal(err)
	}
	for block, file := range map[string]string{"go-v3": "go-v3.go", "node": "node.js"} {
		_, rest, _ := strings.Cut(string(page), "<!-- ci: "+block+" -->\n```")
		_, rest, opened := strings.Cut(rest, "\n")
		want, _, closed := strings.Cut(rest, "```\n")
		got, err := snippetFiles.ReadFile("snippets/" + file + ".txt")
		if err != nil || !opened || !closed {
			t.Fatalf("%s: reading the snippet returned %v; its block is in the manual: %t",
				file, err, opened && closed)
		}
		if diff := cmp.Diff(want, string(got)); diff != "" {
			t.Errorf("snippets/%s.txt differs from block %s of docs/guides/clients.md (-page +snippet):\n%s", file, block, diff)
		}
	}
	page, err = os.ReadFile("../../../../../docs/guides/python-java.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"current.py", "current.java"} {
		program, err := snippetFiles.ReadFile("snippets/" + file + ".txt")
		if err != nil || !strings.Contains(string(page), "\n"+string(program)+"```\n") {
			t.Errorf("snippets/%s.txt is not a block of docs/guides/python-java.md (error: %v)", file, err)
		}
	}
	var printed bytes.Buffer
	region := target.ReadyRegion{ID: "r", Endpoints: []string{"https://h:1"}, HTTPEndpoints: []string{"http://h:2"}}
	if err := writeSnippets(&printed, &region); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"meridian dev env --region r", "    package main\n", "require('@alicloud/pop-core')", "--endpoint h:2 --insecure",
	} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}
