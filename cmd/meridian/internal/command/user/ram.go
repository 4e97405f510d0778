package user

import (
	"context"
	"maps"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
)

// RAM's words for a user or an access key that is switched on, and off.
const active, inactive = "Active", "Inactive"

// page is what each page of RAM's lists has.
type page struct {
	IsTruncated bool
	Marker      string
}

func (p page) next() (marker string, more bool) { return p.Marker, p.IsTruncated && p.Marker != "" }

// eachPage calls an action until its list ends.
func eachPage[P interface{ next() (string, bool) }](ctx context.Context, s *cli.Session, action string, take func(P)) error {
	for params := map[string]string{"MaxItems": "1000"}; ; {
		var answer P
		if _, err := s.CallRAM(ctx, action, params, &answer); err != nil {
			return err
		}
		take(answer)
		marker, more := answer.next()
		if !more {
			return nil
		}
		params["Marker"] = marker
	}
}

// ofUser are the parameters of a call about a user; without a name it is about the caller.
func ofUser(name string, more map[string]string) map[string]string {
	params := map[string]string{}
	if name != "" {
		params["UserName"] = name
	}
	maps.Copy(params, more)
	return params
}

// unlessGone takes what is not there for removed.
func unlessGone(err error) error {
	if cli.ExitOf(err) == cli.ExitNotFound {
		return nil
	}
	return err
}

// completing completes each argument of a verb by a function of its own.
func completing(each ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return each[len(args)](c, nil, typed)
	}
}

// names completes with the names of what list finds.
func names[T any](v *cli.Verb, list func(context.Context, *cli.Session) ([]T, error), name func(T) string) cobra.CompletionFunc {
	return v.Complete(func(ctx context.Context, s *cli.Session) ([]cobra.Completion, error) {
		all, err := list(ctx, s)
		return each(all, name), err
	})
}

// each is never nil, which JSON would show.
func each[T, U any](items []T, of func(T) U) []U {
	all := make([]U, len(items))
	for i, item := range items {
		all[i] = of(item)
	}
	return all
}

// onOne makes c a verb with one argument.
func onOne(v *cli.Verb, c *cobra.Command, complete cobra.CompletionFunc, do func(ctx context.Context, s *cli.Session, name string) error) *cobra.Command {
	c.Args, c.ValidArgsFunction = cobra.ExactArgs(1), completing(complete)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		if args[0] == "" { // which RAM would take for the caller
			return cli.UsageError("the argument is empty; see %s --help", c.CommandPath())
		}
		return do(ctx, s, args[0])
	})
	return c
}
