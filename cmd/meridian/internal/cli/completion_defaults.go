package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addDefaultCompletions gives c's flags and arguments that have no completion the one that fits their placeholder.
func addDefaultCompletions(c *cobra.Command) {
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if _, ok := c.GetFlagCompletionFunc(f.Name); ok {
			return
		}
		placeholder, _ := pflag.UnquoteUsage(f)
		if f.Name == "from" || f.Name == "to" || strings.HasSuffix(f.Name, "region") {
			placeholder = "REGION" // the help calls most of these an ID
		}
		_ = c.RegisterFlagCompletionFunc(f.Name, completionFor(placeholder)) // the flag exists and has no completion
	})
	if c.ValidArgsFunction != nil || c.ValidArgs != nil {
		return
	}
	c.ValidArgsFunction = func(
		c *cobra.Command, args []string, prefix string,
	) ([]cobra.Completion, cobra.ShellCompDirective) {
		return completionFor(argumentPlaceholder(c, len(args)))(c, args, prefix)
	}
}

// completionFor returns the completion for a placeholder. Only paths and programs are completed with file names.
func completionFor(placeholder string) cobra.CompletionFunc {
	switch placeholder {
	case "REGION":
		return completeRegions
	case "DIR":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	case "FILE", "PATH", "BACKUP", "INPUT", "JOURNAL", "PROGRAM", "ARGUMENT":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	}
	return cobra.NoFileCompletions
}

// completeRegions offers the regions of --regions or of the dev instance, or else the default region and the regions
// that it knows. If that region does not respond, the list is incomplete, because a shell cannot show an error.
func completeRegions(c *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	v, err := connectionOf(c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	t, err := v.Flags.Locate("")
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var ids []string
	if t.File != nil {
		for _, r := range t.File.Regions {
			ids = append(ids, r.ID)
		}
	} else {
		ids, _ = v.runCompletion(c, knownRegions)
	}
	if t.Known != nil {
		ids = append(ids, t.Known.ID)
	}
	slices.Sort(ids)
	ids = slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return !strings.HasPrefix(id, prefix) })
	return ids, cobra.ShellCompDirectiveNoFileComp
}

// connectionOf returns an APICommand with the connection flags that were given to c, except for --region. It also
// serves the commands that declare only some of those flags, such as migrate.
func connectionOf(c *cobra.Command) (v *APICommand, err error) {
	v = new(APICommand)
	var model cobra.Command
	v.AddConnectionFlagsTo(&model, completionTimeout)
	c.Flags().Visit(func(given *pflag.Flag) {
		shared := model.Flag(given.Name)
		if err != nil || shared == nil || shared.Value.Type() != given.Value.Type() || given.Name == "region" {
			return
		}
		text := given.Value.String()
		if list, ok := given.Value.(pflag.SliceValue); ok {
			text = strings.Join(list.GetSlice(), ",")
		}
		err = shared.Value.Set(text)
	})
	return v, err
}

// knownRegions returns the ids of the session's region and of the regions that it knows.
func knownRegions(ctx context.Context, s *Session) ([]string, error) {
	ids, _, err := s.RegionIDs(ctx)
	return ids, err
}
