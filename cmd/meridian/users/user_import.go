package users

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/client"
	"meridian/cmd/meridian/cli"
	"meridian/store/bounded"
)

// maxExport has room for as many users as a region has, each with all the policies that it may have.
const maxExport = 128 << 20

// imported is the result of `meridian user import`.
type imported struct {
	From  string         `json:"from"`
	To    string         `json:"to"`
	Users []importedUser `json:"users"`
	Done  bool           `json:"done"` // else nothing was changed
}

type importedUser struct {
	User     string   `json:"user"`
	Exported string   `json:"exported,omitempty"`
	Changes  []string `json:"changes"`
	LeftOut  []string `json:"left_out"`
	Refused  string   `json:"refused,omitempty"` // why it can't be imported
}

func newUserImportCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "import FILE|- [USER...]",
		Short: "Take in the users that another region has exported",
		Long: `Shows what the file changes here, and what of it can't be mapped; nothing changes before
that is confirmed. Policies then name the keys that have the same aliases in this region.
An access key that was disabled or deleted here stays so. It may be repeated. For the root
alone.

The file is sealed, not signed: take it only from where you would take a policy.`,
		Example: `  meridian user import users.json --region cn-shanghai
  meridian user import users.json --region cn-shanghai --yes --reason "second region"`,
		Args: cobra.MinimumNArgs(1),
	}
	f.AddTo(c)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		if err := showsOnly(s, &f); err != nil {
			return err
		}
		file, err := readExport(s, args[0], args[1:])
		if err != nil {
			return err
		}
		return file.takeIn(ctx, s, &f)
	})
	return c
}

// showsOnly makes a dry run of what can't be confirmed: these verbs are also there to be looked at.
func showsOnly(s *cli.Session, f *cli.ConfirmFlags) error {
	f.DryRun = f.DryRun || !f.Yes && !cli.IsTerminal(s.In)
	return f.Check(s)
}

const notConfirmed = "nothing was changed; --yes --reason TEXT does it"

func readExport(s *cli.Session, path string, only []string) (*export, error) {
	var text []byte
	var err error
	if path == "-" {
		path = "stdin"
		text, err = bounded.Read(s.In, path, maxExport)
	} else {
		text, err = bounded.ReadFile(path, maxExport)
	}
	if err != nil {
		return nil, cli.UsageError("%w", err)
	}
	file := new(export)
	if json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), file) != nil || file.Format != exportFormat || len(file.Users) == 0 {
		return nil, cli.UsageError("%s is not all of what meridian user export writes (%s)", path, exportFormat)
	}
	for _, name := range only {
		if !slices.ContainsFunc(file.Users, func(p parcel) bool { return p.User == name }) {
			return nil, cli.UsageError("%s has no user %q", path, name)
		}
	}
	file.Users = slices.DeleteFunc(file.Users, func(p parcel) bool { return len(only) > 0 && !slices.Contains(only, p.User) })
	return file, nil
}

func (file *export) takeIn(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags) error {
	plan, err := file.send(ctx, s, map[string]string{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(plan.Users, func(u importedUser) bool { return u.Refused != "" }) {
		return errors.Join(show(s, plan, plan.write), errors.New("nothing was changed: mend what is refused, or name the other users behind the file"))
	}
	if stopsShort(s, f.DryRun) {
		return show(s, plan, func(w io.Writer) { plan.write(w); fmt.Fprintln(w, notConfirmed) })
	}
	if !f.Yes {
		if err := f.Ask(s, file.To, "import this", plan.write); err != nil {
			return err
		}
	}
	done, err := file.send(ctx, s, f.Params(map[string]string{"Apply": "true"}))
	if err != nil {
		return cli.FailAfter(err, "some of it may be imported, and the same command goes on: ")
	}
	done.Done = true
	return show(s, done, func(w io.Writer) { done.write(w); fmt.Fprintln(w, "imported into", file.To) })
}

// send goes on past a user that is in conflict with the region, unless it applies.
func (file *export) send(ctx context.Context, s *cli.Session, params map[string]string) (imported, error) {
	result := imported{From: file.From, To: file.To}
	params["From"], params["TransportKeyVersion"] = file.From, strconv.Itoa(file.TransportKeyVersion)
	for _, p := range file.Users {
		answer := struct {
			UserName, ExportDate string
			Changes              struct{ Change []string }
			LeftOut              struct{ Item []string }
		}{UserName: p.User}
		resp, err := s.SendRows(ctx, "ImportUser", params, batch.AppendMessage(nil, p.Sealed), &answer)
		u := importedUser{answer.UserName, answer.ExportDate, append([]string{}, answer.Changes.Change...), append([]string{}, answer.LeftOut.Item...), ""}
		switch refused, answered := errors.AsType[*client.Error](err); {
		case resp.Region != "" && resp.Region != file.To:
			return result, cli.UsageError("the file is for region %q, and this is %s: give --region, or run it on a host of that one", file.To, resp.Region)
		case answered && params["Apply"] == "" && refused.Status == http.StatusConflict:
			u.Refused = refused.Message
		case err != nil:
			return result, cli.FailAfter(err, "user %q: ", p.User)
		case u.User != p.User:
			return result, cli.Fail(cli.ExitVerification, fmt.Errorf("the file was changed: what it calls user %q is %q", p.User, u.User))
		}
		result.Users = append(result.Users, u)
	}
	return result, nil
}

func (im imported) write(w io.Writer) {
	for _, u := range im.Users {
		line := func(mark, text string) { fmt.Fprintf(w, "  %-9s %s\n", mark, cli.Printable(text)) }
		if u.Refused != "" {
			fmt.Fprintln(w, cli.Printable("user "+u.User))
			line("REFUSED", u.Refused)
			continue
		}
		fmt.Fprintln(w, cli.Printable("user "+u.User+", as "+im.From+" had it at "+u.Exported))
		for _, text := range u.Changes {
			line("change", text)
		}
		if len(u.Changes) == 0 {
			line("change", "none")
		}
		for _, text := range u.LeftOut {
			line("left out", text)
		}
	}
}
