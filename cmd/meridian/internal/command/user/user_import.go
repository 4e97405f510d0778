package user

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/textfile"
)

// maxExport has room for as many users as a region has, each with all the policies that it may have.
const maxExport = 128 << 20

// imported is the result of `meridian user import`.
type imported struct {
	From  string         `json:"from"`
	To    string         `json:"to"`
	Users []importedUser `json:"users"`
	Done  bool           `json:"done"` // else nothing was changed

	SHA256 string `json:"sha256"` // of the file
	// DeletedAtSource were imported from the source earlier, and the source no longer has them. They keep working here.
	DeletedAtSource []string `json:"deleted_at_source,omitempty"`
}

type importedUser struct {
	User     string   `json:"user"`
	Exported string   `json:"exported,omitempty"`
	Changes  []string `json:"changes"`
	LeftOut  []string `json:"left_out"`
	Findings []string `json:"findings,omitempty"` // of the linter, in its policies
	Refused  string   `json:"refused,omitempty"`  // why it can't be imported
}

// userImport is one run of `meridian user import`.
type userImport struct {
	confirm  cli.ConfirmFlags
	lint     cli.LintFlags
	sha256   string
	recreate bool

	file   export
	digest string
}

func newUserImportCommand(v *cli.Verb) *cobra.Command {
	var im userImport
	c := &cobra.Command{
		Use:   "import FILE|- [USER...]",
		Short: "Import the users that another region has exported",
		Long: `Shows what the file changes here and what cannot be mapped, and changes nothing until that is
confirmed. Policies then name the keys that have the same aliases in this region. Only root
may import, and an import may be repeated.

An import never restores a user, access key or policy that was deleted, disabled or detached
here, and rejects an export that is older than one that was imported before. It names the
users that the source has deleted, but does not delete them here.

The file is encrypted, but not authenticated: check it with --sha256.`,
		Example: `  meridian user import users.json --region cn-shanghai
  meridian user import users.json --region cn-shanghai --sha256 "$SUM" --yes --reason "second region"`,
		Args: cobra.MinimumNArgs(1),
	}
	im.confirm.AddTo(c)
	im.lint.AddTo(c)
	c.Flags().StringVar(&im.sha256, "sha256", "", "fail unless the file has this SHA-256, in `HEX`, as user export printed it")
	c.Flags().BoolVar(&im.recreate, "recreate", false, "also create the users that were deleted in this region, with all policies of the export")
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		if err := showsOnly(s, &im.confirm); err != nil {
			return err
		}
		if c.Flags().Changed("sha256") && !sha256Pattern.MatchString(im.sha256) {
			return cli.UsageError("--sha256 %q: want the 64 hexadecimal digits that user export printed", im.sha256)
		}
		if err := im.read(s, args[0], args[1:]); err != nil {
			return err
		}
		return im.run(ctx, s)
	})
	return c
}

var sha256Pattern = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

// showsOnly makes a dry run of what can't be confirmed: these verbs are also there to be looked at.
func showsOnly(s *cli.Session, f *cli.ConfirmFlags) error {
	f.DryRun = f.DryRun || !f.Yes && !cli.IsTerminal(s.In)
	return f.Check(s)
}

const notConfirmed = "nothing was changed; --yes --reason TEXT does it"

// read reads the export, and keeps the users that are named, or all.
func (im *userImport) read(s *cli.Session, path string, only []string) error {
	var text []byte
	var err error
	if path == "-" {
		path = "stdin"
		text, err = textfile.ReadIndented(s.In, path, maxExport)
	} else {
		text, err = textfile.ReadFileIndented(path, maxExport)
	}
	if err != nil {
		return cli.UsageError("%w", err)
	}
	im.digest = exportDigest(text)
	if im.sha256 != "" && !strings.EqualFold(im.sha256, im.digest) {
		return cli.Fail(cli.ExitVerification,
			fmt.Errorf("%s has the SHA-256 %s (in UTF-8, with LF), which is not that of --sha256; nothing was changed", path, im.digest))
	}
	file := &im.file
	if json.Unmarshal(text, file) != nil || file.Format != exportFormat || len(file.Users) == 0 {
		return cli.UsageError("%s is not all of what meridian user export writes (%s)", path, exportFormat)
	}
	for _, name := range only {
		if !slices.ContainsFunc(file.Users, func(p parcel) bool { return p.User == name }) {
			return cli.UsageError("%s has no user %q", path, name)
		}
	}
	file.Users = slices.DeleteFunc(file.Users, func(p parcel) bool { return len(only) > 0 && !slices.Contains(only, p.User) })
	return nil
}

func (im *userImport) run(ctx context.Context, s *cli.Session) error {
	f := &im.confirm
	plan, err := im.send(ctx, s, map[string]string{})
	if err != nil {
		return err
	}
	plan.DeletedAtSource, err = im.deletedAtSource(ctx, s)
	if err != nil {
		return err
	}
	if err := im.warn(s, plan); err != nil {
		return err
	}
	if slices.ContainsFunc(plan.Users, func(u importedUser) bool { return u.Refused != "" }) {
		return errors.Join(show(s, plan, plan.write),
			errors.New("nothing was changed: fix what is refused, or name the other users after the file"))
	}
	if stopsShort(s, f.DryRun) {
		return show(s, plan, func(w io.Writer) { plan.write(w); fmt.Fprintln(w, notConfirmed) })
	}
	if !f.Yes {
		if err := f.Ask(s, plan.To, "import this", plan.write); err != nil {
			return err
		}
	}
	done, err := im.send(ctx, s, f.Params(map[string]string{"Apply": "true"}))
	if err != nil {
		return cli.FailAfter(err, "some of it may be imported, and the same command goes on: ")
	}
	done.Done = true
	done.DeletedAtSource = plan.DeletedAtSource
	return show(s, done, func(w io.Writer) { done.write(w); fmt.Fprintln(w, "imported into", done.To) })
}

// deletedAtSource returns the users that came from the export's region, which no longer has them.
func (im *userImport) deletedAtSource(ctx context.Context, s *cli.Session) (names []string, _ error) {
	if s.Explain {
		return nil, nil
	}
	if im.file.SourceUsers == nil {
		s.Warn("Warning: an earlier release wrote the file, so it does not show which users were deleted in %s.", im.file.From)
		return nil, nil
	}
	here, err := allUsers(ctx, s)
	for _, u := range here {
		if slices.Contains(u.ImportedFrom, im.file.From) && !slices.Contains(im.file.SourceUsers, u.originalID) {
			names = append(names, u.Name)
		}
	}
	return names, err
}

// warn prints everything that should stop an import, before the import changes anything.
func (im *userImport) warn(s *cli.Session, plan imported) error {
	if s.Explain {
		return nil
	}
	if im.sha256 == "" {
		s.WarnAlways("an export is not authenticated. Compare its SHA-256 with the one that user export printed, "+
			"or pass --sha256: %s", im.digest)
	}
	findings := 0
	for _, u := range plan.Users {
		for _, change := range u.Changes {
			if strings.HasSuffix(change, protocol.ToLocalUser) {
				s.WarnAlways("user %s: %s", u.User, change)
			}
		}
		for _, finding := range u.Findings {
			s.WarnAlways("user %s: %s", u.User, finding)
		}
		findings += len(u.Findings)
	}
	for _, name := range plan.DeletedAtSource {
		s.WarnAlways("user %s came from %s, which did not have that user at the time of this export. Unless the export is older "+
			"than the user: meridian user delete %[1]s --region %[3]s", name, plan.From, plan.To)
	}
	return im.lint.Verdict(s, findings, nil)
}

// send goes on past a user that is in conflict with the region, unless it applies.
func (im *userImport) send(ctx context.Context, s *cli.Session, params map[string]string) (imported, error) {
	file := &im.file
	result := imported{From: file.From, To: file.To, SHA256: im.digest}
	if im.recreate {
		params["Recreate"] = "true"
	}
	params["From"], params["TransportKeyVersion"] = file.From, strconv.Itoa(file.TransportKeyVersion)
	for _, p := range file.Users {
		answer := struct {
			UserName, ExportDate string
			Changes              struct{ Change []string }
			LeftOut              struct{ Item []string }
			Findings             struct{ Finding []string }
		}{UserName: p.User}
		resp, err := s.SendRows(ctx, protocol.ActionImportUser, params, batch.AppendMessage(nil, p.Sealed), &answer)
		u := importedUser{
			User:     answer.UserName,
			Exported: answer.ExportDate,
			Changes:  append([]string{}, answer.Changes.Change...),
			LeftOut:  append([]string{}, answer.LeftOut.Item...),
			Findings: answer.Findings.Finding,
		}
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
