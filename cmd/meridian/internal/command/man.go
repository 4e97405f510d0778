package command

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"meridian/cluster/base/outfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

func newManCommand() *cobra.Command {
	var dir string
	var schema bool
	c := &cobra.Command{
		Use:   "man [COMMAND...]",
		Short: "Show a manual page, or write all pages to a directory",
		Example: `  meridian man key disable
  meridian man --dir /usr/local/share/man/man1`,
		ValidArgsFunction: cli.CompleteCommands,
		RunE: func(c *cobra.Command, args []string) error {
			if schema {
				return WriteSchema(c.OutOrStdout())
			}
			root := c.Root()
			root.DisableAutoGenTag = true
			header := &doc.GenManHeader{
				Section: "1", Source: "meridian " + process.Release, Manual: "Meridian", Date: &time.Time{},
			}
			if dir != "" {
				if len(args) > 0 {
					return clierr.UsageError("--dir writes all pages; leave out %q", strings.Join(args, " "))
				}
				if err := outfile.MkdirAll(dir, 0o755); err != nil {
					return err
				}
				return writeManPages(root, *header, dir)
			}
			cmd, rest, err := root.Find(args)
			if err != nil || len(rest) > 0 {
				return clierr.Fail(clierr.ExitNotFound,
					fmt.Errorf("there is no command %q; see %s --help", strings.Join(args, " "), root.Name()))
			}
			header.Title = strings.ToUpper(strings.ReplaceAll(cmd.CommandPath(), " ", "-"))
			var page bytes.Buffer
			if err := doc.GenMan(cmd, header, &page); err != nil {
				return err
			}
			return showManPage(c, page.Bytes())
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "write the pages of all commands to this `DIR`")
	c.Flags().BoolVar(&schema, "schema", false, "print the JSON Schema of the results of --output json")
	return c
}

// writeManPages writes the pages of c and of its subcommands to dir.
func writeManPages(c *cobra.Command, header doc.GenManHeader, dir string) error {
	for _, sub := range c.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		if err := writeManPages(sub, header, dir); err != nil {
			return err
		}
	}
	var page bytes.Buffer
	if err := doc.GenMan(c, &header, &page); err != nil {
		return err
	}
	name := strings.ReplaceAll(c.CommandPath(), " ", "-") + "." + header.Section
	return outfile.WriteFile(filepath.Join(dir, name), page.Bytes())
}

// showManPage displays a page with man if the output is a terminal and man is installed. Otherwise it prints the roff
// source.
func showManPage(c *cobra.Command, page []byte) error {
	if man, err := exec.LookPath("man"); err == nil && cliout.IsTerminal(c.OutOrStdout()) {
		show := exec.CommandContext(c.Context(), man, "-l", "-")
		show.Stdin = bytes.NewReader(page)
		show.Stdout = os.Stdout
		show.Stderr = os.Stderr
		return show.Run()
	}
	_, err := c.OutOrStdout().Write(page)
	return err
}
