package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

// argumentPlaceholder returns the placeholder that c's usage line has for the positional argument at index, such as KEY
// or FILE. It returns the first of several alternatives, and "" if the line names no such argument.
func argumentPlaceholder(c *cobra.Command, index int) string {
	for _, word := range strings.Fields(c.Use)[1:] {
		name, _, _ := strings.Cut(strings.Trim(word, "[]."), "|")
		switch {
		case name == "flags" || name == "--":
			continue
		case strings.HasPrefix(name, "--"): // the flags follow the arguments
			return ""
		case index == 0 || strings.Contains(word, "..."):
			return name
		}
		index--
	}
	return ""
}

// checkArguments rejects a positional argument that is empty or blank, because it usually comes from an unset variable
// in a script. A PLAINTEXT may be blank, and an ARGUMENT belongs to another program. Except in a revocation, it also
// rejects a list that goes on after --reason.
func checkArguments(c *cobra.Command, args []string) error {
	for i, arg := range args {
		placeholder := argumentPlaceholder(c, i)
		isOwn := placeholder != "ARGUMENT" && placeholder != "PLAINTEXT"
		if isOwn && strings.TrimSpace(arg) == "" {
			return fmt.Errorf("argument %d is empty: pass a value", i+1)
		}
	}
	if c.Annotations[revocationAnnotation] != "" {
		return nil
	}
	_, err := SplitAtReason(c, args)
	return err
}

// flagBeforeAnnotation is the format of a command's annotation that names the flag before a positional argument.
const flagBeforeAnnotation = "meridian-flag-before-%d"

// recordPosition notes which positional argument comes next, because pflag keeps no order of flags and arguments.
func (v checkedValue) recordPosition() {
	at := v.command.Flags().NArg()
	setAnnotation(v.command, fmt.Sprintf(flagBeforeAnnotation, at), v.flag.Name)
	// Of several reasons, as when a wrapper appends its own, the first that follows an argument counts.
	if earlier, _ := reasonPosition(v.command); v.flag.Name == "reason" && earlier == 0 {
		setAnnotation(v.command, reasonAtAnnotation, strconv.Itoa(at))
	}
}

func setAnnotation(c *cobra.Command, name, value string) {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[name] = value
}

// FollowsFlag reports whether the positional argument at index comes directly after the named flag and its value.
func FollowsFlag(c *cobra.Command, index int, name string) bool {
	return c.Annotations[fmt.Sprintf(flagBeforeAnnotation, index)] == name && c.ArgsLenAtDash() != index
}
