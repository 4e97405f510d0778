package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// flagGroupsAnnotation holds a line for each FlagGroup of a command: the title, a colon, and the names.
const flagGroupsAnnotation = "meridian-flag-groups"

// FlagGroup is a list of flags that the help shows under a title of its own.
type FlagGroup struct {
	Title string
	Names []string
}

// AddFlagGroup makes the help list some flags of a command in the given order, after those of earlier groups.
func AddFlagGroup(c *cobra.Command, title string, names ...string) {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[flagGroupsAnnotation] += title + ":" + strings.Join(names, " ") + "\n"
}

// FlagGroups returns the groups that AddFlagGroup has added to a command.
func FlagGroups(c *cobra.Command) (groups []FlagGroup) {
	for line := range strings.Lines(c.Annotations[flagGroupsAnnotation]) {
		title, names, _ := strings.Cut(line, ":")
		groups = append(groups, FlagGroup{Title: title, Names: strings.Fields(names)})
	}
	return groups
}
