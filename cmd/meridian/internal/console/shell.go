package console

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/regionstatus"
)

// shell makes the commands that a page offers for one region.
type shell struct {
	flags   []string // see Region.Flags
	regions []Region // all that the console shows
	menus   *int     // counts the menus of the page, to give each an id

	pair *regionstatus.Pair // nil if the page has no paired object, or if the state of the pair is unknown
}

// survivorOf returns the partner if an object is paired and the region awaits a rejoin, and otherwise "". Until the
// rejoin, only the partner serves the pair's users, and no change reaches it from here.
func (s shell) survivorOf(pairing *kms.Pairing) string {
	if pairing.IsPaired() && s.pair.RejectsUsers() {
		return s.pair.Partner
	}
	return ""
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
	region     string // the region to call, if it may differ from the page's
	output     string // a file that receives the output, if any. A secret needs --out instead.
}

func newCall(label, subcommand string, args ...string) call {
	return call{label: label, subcommand: subcommand, args: args}
}

// with adds flags, as the words that a user would type.
func (c call) with(flags ...string) call {
	c.flags = slices.Concat(c.flags, flags)
	return c
}

// labelled appends text to the label.
func (c call) labelled(text string) call {
	c.label += text
	return c
}

// in sends the call to a region.
func (c call) in(region string) call {
	c.region = region
	return c
}

// into redirects the output to a file.
func (c call) into(file string) call {
	c.output = file
	return c
}

// inHome sends changes of a paired key, user or policy to its home, which alone accepts them. It returns none while the
// object has no home, as after a restore.
func inHome(pairing *kms.Pairing, changes ...call) []call {
	if !pairing.IsPaired() {
		return changes
	}
	if pairing.Home == "" {
		return nil
	}
	for i := range changes {
		changes[i].region = pairing.Home
	}
	return changes
}

// in returns the shell for a region, and whether a command can name that region. An empty id means the shell's own.
func (s shell) in(id string) (shell, bool) {
	at := slices.IndexFunc(s.regions, func(r Region) bool { return r.ID == id })
	switch {
	case id == "":
	case at >= 0:
		s.flags = s.regions[at].Flags
	case len(s.flags) > 0 && s.flags[0] == "--region":
		s.flags = slices.Concat([]string{"--region", id}, s.flags[2:])
	default:
		return s, false
	}
	return s, true
}

func (s shell) menu(subject string, calls ...call) menu {
	*s.menus++
	m := menu{ID: "commands-" + strconv.Itoa(*s.menus), Subject: subject}
	for _, c := range calls {
		if there, ok := s.in(c.region); ok {
			m.Commands = append(m.Commands, command{Label: c.label, Line: there.line(c)})
		}
	}
	return m
}

// line returns the call as a shell command. The name of a user or policy may start with a hyphen, so such arguments
// follow "--", where they cannot be taken for flags.
func (s shell) line(c call) string {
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
