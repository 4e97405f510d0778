package repo

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/internal/config"
)

// repoRoot is the root of the repository, from this package's directory.
const repoRoot = "../../../.."

var update = flag.Bool("update", false, "rewrite the generated parts of the docs")

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// checkGenerated compares a page with the text that it should have. With -update it writes that text.
func checkGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(filepath.Join(repoRoot, path), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(want, readFile(t, path)); diff != "" {
		t.Errorf("%s is out of date; run go test ./cmd/meridian/tests/repo -update (-want +page):\n%s", path, diff)
	}
}

// The first YAML block of docs/reference/configuration.md must equal the program's list of all settings with their
// defaults.
func TestConfigurationPageIsComplete(t *testing.T) {
	const path = "docs/reference/configuration.md"
	before, rest, opened := strings.Cut(readFile(t, path), "```yaml\n")
	_, after, closed := strings.Cut(rest, "```\n")
	if !opened || !closed {
		t.Fatalf("%s has no yaml block", path)
	}
	var defaults bytes.Buffer
	if err := config.WriteDefaults(&defaults); err != nil {
		t.Fatal(err)
	}
	checkGenerated(t, path, before+"```yaml\n"+defaults.String()+"```\n"+after)
}

// eachCommand visits a command and then its visible subcommands, except for the help commands that cobra adds.
func eachCommand(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, sub := range c.Commands() {
		if !sub.Hidden && sub.Name() != "help" {
			eachCommand(sub, visit)
		}
	}
}

// docs/reference/commands.md must equal the page that this test generates from the help of every visible command.
func TestCommandReferenceIsComplete(t *testing.T) {
	root := command.NewRoot()
	var page strings.Builder
	block := func(language, text string) {
		if text != "" {
			fmt.Fprintf(&page, "\n```%s\n%s\n```\n", language, strings.TrimRight(text, "\n"))
		}
	}
	page.WriteString("# Command reference\n\n")
	page.WriteString("<!-- Generated from the commands by go test ./cmd/meridian/tests/repo -update. Do not edit. -->\n\n")
	page.WriteString("This page has the same text as `meridian COMMAND --help`.\n\n| task | commands |\n| --- | --- |\n")
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other"}) {
		var links []string
		for _, c := range root.Commands() {
			if c.GroupID == group.ID {
				links = append(links, fmt.Sprintf("[%s](#meridian-%[1]s)", c.Name()))
			}
		}
		fmt.Fprintf(&page, "| %s | %s |\n", group.Title, strings.Join(links, ", "))
	}
	block("text", root.Long)

	encrypt, _, err := root.Find([]string{"encrypt"})
	if err != nil {
		t.Fatal(err)
	}
	page.WriteString("\n## Output flags\n")
	block("text", cli.FlagUsages(command.SplitFlags(encrypt).Output))
	page.WriteString("\n## Connection flags\n")
	block("text", cli.FlagUsages(command.SplitFlags(encrypt).Connection))

	eachCommand(root, func(c *cobra.Command) {
		if c == root {
			return
		}
		level := strings.Repeat("#", len(strings.Fields(c.CommandPath())))
		fmt.Fprintf(&page, "\n%s %s\n\n%s.\n", level, c.CommandPath(), c.Short)
		flags := command.SplitFlags(c)
		var grouped string
		for _, group := range flags.Groups {
			grouped += group.Name() + ":\n" + cli.FlagUsages(group) + "\n"
		}
		if grouped != "" {
			grouped += "Other flags:\n"
		}
		block("text", strings.TrimSpace(c.UseLine()+"\n\n"+c.Long)+"\n\n"+grouped+cli.FlagUsages(flags.Own))
		block("sh", regexp.MustCompile(`(?m)^  `).ReplaceAllString(c.Example, ""))
		switch {
		case c.HasSubCommands():
		case flags.Connection.HasFlags():
			page.WriteString("\nIt also takes the [output](#output-flags) and [connection flags](#connection-flags).\n")
		case flags.Output.HasFlags():
			page.WriteString("\nIt also takes the [output flags](#output-flags).\n")
		}
	})
	checkGenerated(t, "docs/reference/commands.md", page.String())
}

// Every command has a summary, a manual page, and an example that uses only existing commands and flags. No command has
// a flag that takes a secret as its value.
func TestEveryCommandIsDocumented(t *testing.T) {
	root := command.NewRoot()
	eachCommand(root, func(c *cobra.Command) {
		if c.Short == "" || c.Example == "" {
			t.Errorf("%s lacks a summary or an example", c.CommandPath())
		}
		for _, problem := range unknownCommandsAndFlags(root, c.Example) {
			t.Errorf("example of %s: %s", c.CommandPath(), problem)
		}
		for _, name := range []string{"secret", "access-key-secret", "password", "token"} {
			if c.Flag(name) != nil {
				t.Errorf("%s has a flag --%s", c.CommandPath(), name)
			}
		}
		var page strings.Builder
		err := doc.GenMan(c, &doc.GenManHeader{Section: "1"}, &page)
		if err != nil || !strings.Contains(page.String(), ".SH NAME") {
			t.Errorf("%s: got the error %v, want a manual page with a NAME section", c.CommandPath(), err)
		}
	})
}

var (
	// invocation matches a call of the binary up to the end of the shell command or of the Markdown code span.
	invocation = regexp.MustCompile("(?m)(?:^\\s*|[`(\"]|[|;&] )meridian ([a-z][^|;&#`()\"\n]*)")
	longFlag   = regexp.MustCompile(`(?:^| )--([a-z][a-z0-9-]*)`)
)

// unknownCommandsAndFlags finds the meridian command lines in a text, and reports each command or flag that does not
// exist.
func unknownCommandsAndFlags(root *cobra.Command, text string) (problems []string) {
	root.InitDefaultHelpCmd()
	for _, match := range invocation.FindAllStringSubmatch(text, -1) {
		line, _, _ := strings.Cut(match[1], " -- ")
		c, rest, err := root.Find(strings.Fields(line))
		isGroup := err == nil && c.HasSubCommands() && c.Annotations != nil
		if err != nil || isGroup && len(rest) > 0 && regexp.MustCompile(`^[a-z][a-z-]*$`).MatchString(rest[0]) {
			problems = append(problems, "there is no such command: meridian "+line)
			continue
		}
		for _, name := range longFlag.FindAllStringSubmatch(line, -1) {
			if name[1] != "help" && c.Flag(name[1]) == nil {
				problems = append(problems, fmt.Sprintf("%s has no flag --%s", c.CommandPath(), name[1]))
			}
		}
	}
	return problems
}

// unknownCommandsAndFlags, which checks the docs and the examples, reports a misspelled command or flag of meridian,
// and ignores the flags of other programs in a pipe. Each case is a text with its expected number of problems.
func TestUnknownCommandsAndFlagsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"meridian key create --alias alias/a | cut --bytes 3": 0,
		"meridian key make":                        1,
		"Run `meridian keys list`.":                1,
		"echo a | meridian encrypt k --contxt a=b": 1,
	} {
		if got := unknownCommandsAndFlags(command.NewRoot(), text); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", text, got, want)
		}
	}
}

// The help of "meridian encrypt" lists the command's own flags, then the shared output flags, then the connection flags.
func TestHelpListsOwnFlagsFirst(t *testing.T) {
	root := command.NewRoot()
	var help strings.Builder
	root.SetOut(&help)
	root.SetArgs([]string{"encrypt", "--help"})
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	order := regexp.MustCompile(`(?s)\nFlags:.*--version.*\nOutput flags:.*--quiet.*\nConnection flags:.*--region`)
	if !order.MatchString(help.String()) {
		t.Errorf("the help does not match %s:\n%s", order, &help)
	}
}
