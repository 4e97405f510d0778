package console

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// shell makes the commands that a page offers for one region.
type shell struct {
	flags []string // see Region.Flags
	menus *int     // counts the menus of the page, to give each an id
}

// menu is a button that shows the commands which change one thing.
type menu struct {
	ID       string
	Subject  string
	Commands []command
}

// command is a line to paste into a shell. Words in capitals, such as NAME, are for the user to replace.
type command struct {
	Label string
	Line  string
}

// call is a subcommand with its arguments and flags, before quoting.
type call struct {
	label      string
	subcommand string // such as "key disable"
	args       []string
	flags      []string
	region     string // if set, it replaces the value of the shell's --region
	output     string // a file that receives the output, if any
	isSecret   bool   // the output contains a secret
}

func newCall(label, subcommand string, args ...string) call {
	return call{label: label, subcommand: subcommand, args: args}
}

// with adds flags, as the words that a user would type.
func (c call) with(flags ...string) call {
	c.flags = slices.Concat(c.flags, flags)
	return c
}

// into redirects the output to a file.
func (c call) into(file string) call {
	c.output = file
	return c
}

// intoSecret redirects the output to a new file that only its owner can read. An existing file may hold the only copy
// of another secret, so the shell does not overwrite it.
func (c call) intoSecret(file string) call {
	c.isSecret = true
	return c.into(file)
}

// canChangeRegion reports whether a call may name another region.
func (s shell) canChangeRegion() bool { return len(s.flags) > 0 && s.flags[0] == "--region" }

func (s shell) menu(subject string, calls ...call) menu {
	*s.menus++
	m := menu{ID: "commands-" + strconv.Itoa(*s.menus), Subject: subject}
	for _, c := range calls {
		m.Commands = append(m.Commands, command{Label: c.label, Line: s.line(c)})
	}
	return m
}

// line returns the call as a shell command. The name of a user or policy may start with a hyphen, so such arguments
// follow "--", where they cannot be taken for flags.
func (s shell) line(c call) string {
	if c.region != "" {
		s.flags = slices.Concat([]string{"--region", c.region}, s.flags[2:])
	}
	words := slices.Concat(c.args, c.flags, s.flags)
	if slices.ContainsFunc(c.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(c.flags, s.flags, []string{"--"}, c.args)
	}
	line := "meridian " + c.subcommand
	for _, word := range words {
		line += " " + quote(word)
	}
	if c.output != "" {
		line += " > " + quote(c.output)
	}
	if c.isSecret {
		return "(umask 077; set -C; " + line + ")"
	}
	return line
}

// quote returns text as one word of a shell. It writes control characters as escapes in $'...', because a browser would
// change or hide them, and a terminal would act on them while the command is pasted.
func quote(text string) string {
	if cliout.Printable(text) == text {
		return cliout.ShellQuote(text)
	}
	var quoted strings.Builder
	for _, r := range text {
		char := string(r)
		if cliout.Printable(char) == char && r != '\'' && r != '\\' && r != '!' {
			quoted.WriteString(char)
			continue
		}
		for _, b := range []byte(char) {
			fmt.Fprintf(&quoted, `\%03o`, b)
		}
	}
	return "$'" + quoted.String() + "'"
}
