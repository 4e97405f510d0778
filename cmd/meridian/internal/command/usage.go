package command

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// addGroup adds commands that the help lists under one title.
func addGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
		parent.AddCommand(c)
	}
}

// groupByName makes the help list some of the existing subcommands under one title.
func groupByName(parent *cobra.Command, title string, names ...string) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range parent.Commands() {
		if slices.Contains(names, c.Name()) {
			c.GroupID = title
		}
	}
}

// FlagSections divides the flags of a command as its help lists them.
type FlagSections struct {
	Groups     []*pflag.FlagSet // the flags of each cli.FlagGroup, in a set that has its title as the name
	Own        *pflag.FlagSet   // the other flags that are specific to the command or its parent
	Output     *pflag.FlagSet   // the flags that select the output format
	Connection *pflag.FlagSet   // the flags of every command that calls the API
}

// SplitFlags sorts the local and inherited flags of a command into sections.
func SplitFlags(c *cobra.Command) FlagSections {
	var withOutput, withAPI cobra.Command
	new(cliout.PrinterFlags).AddTo(&withOutput)
	new(cli.APICommand).AddTo(&withAPI)
	// The usage is compared too, because some commands have a --region or --config of their own.
	declares := func(model *cobra.Command, flag *pflag.Flag) bool {
		shared := model.Flag(flag.Name)
		return shared != nil && shared.Usage == flag.Usage
	}
	var sections FlagSections
	for _, set := range []**pflag.FlagSet{&sections.Own, &sections.Output, &sections.Connection} {
		*set = pflag.NewFlagSet(c.Name(), pflag.ContinueOnError)
	}
	isGrouped := map[string]bool{}
	for _, group := range cli.FlagGroups(c) {
		set := pflag.NewFlagSet(group.Title, pflag.ContinueOnError)
		set.SortFlags = false
		for _, name := range group.Names {
			set.AddFlag(cli.AsDeclared(c.Flag(name)))
			isGrouped[name] = true
		}
		sections.Groups = append(sections.Groups, set)
	}
	add := func(flag *pflag.Flag) {
		flag = cli.AsDeclared(flag)
		switch {
		case isGrouped[flag.Name]:
		case declares(&withOutput, flag):
			sections.Output.AddFlag(flag)
		case declares(&withAPI, flag):
			sections.Connection.AddFlag(flag)
		default:
			sections.Own.AddFlag(flag)
		}
	}
	c.LocalFlags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	return sections
}

// printUsage replaces cobra's usage text, in order to list a command's own flags before the shared ones.
func printUsage(c *cobra.Command) error {
	var text strings.Builder
	section := func(title, body string) {
		if body != "" {
			fmt.Fprintf(&text, "%s:\n%s\n\n", title, strings.TrimRight(body, "\n"))
		}
	}
	section("Usage", usageLines(c))
	section("Aliases", aliasLine(c))
	section("Examples", c.Example)
	ungrouped := "Commands"
	for _, group := range c.Groups() {
		section(group.Title, commandList(c, group.ID))
		ungrouped = "Other commands"
	}
	section(ungrouped, commandList(c, ""))
	flags := SplitFlags(c)
	ownTitle := "Flags"
	for _, group := range flags.Groups {
		section(group.Name(), cli.FlagUsages(group))
		ownTitle = "Other flags"
	}
	section(ownTitle, cli.FlagUsages(flags.Own))
	section("Output flags", cli.FlagUsages(flags.Output))
	section("Connection flags", connectionSummary(flags.Connection))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&text, "Run \"%s COMMAND --help\" for the details of a command.\n", c.CommandPath())
	}
	_, err := io.WriteString(c.OutOrStderr(), strings.TrimRight(text.String(), "\n")+"\n")
	return err
}

// connectionSummary lists --region, and points to the help topic for the other flags. A command that has only some of
// them lists those, because the topic would not apply to it.
func connectionSummary(flags *pflag.FlagSet) string {
	if flags.Lookup("region") == nil || flags.Lookup("endpoint") == nil {
		return cli.FlagUsages(flags)
	}
	region := pflag.NewFlagSet("", pflag.ContinueOnError)
	region.AddFlag(flags.Lookup("region"))
	return cli.FlagUsages(region) + `  Run "meridian help connection" for the others.`
}

func usageLines(c *cobra.Command) string {
	lines := "  " + c.UseLine()
	if c.HasAvailableSubCommands() {
		lines += "\n  " + c.CommandPath() + " COMMAND"
	}
	return lines
}

func aliasLine(c *cobra.Command) string {
	if len(c.Aliases) == 0 {
		return ""
	}
	return "  " + c.NameAndAliases()
}

// commandList lists the subcommands of one group with their summaries.
func commandList(c *cobra.Command, groupID string) string {
	var list strings.Builder
	table := tabwriter.NewWriter(&list, c.NamePadding()+3, 0, 2, ' ', 0)
	for _, sub := range c.Commands() {
		if sub.GroupID == groupID && (sub.IsAvailableCommand() || sub.Name() == "help") {
			fmt.Fprintf(table, "  %s\t%s\n", sub.Name(), sub.Short)
		}
	}
	_ = table.Flush() // A strings.Builder cannot fail.
	return list.String()
}
