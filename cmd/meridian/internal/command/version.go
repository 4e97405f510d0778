package command

import (
	"crypto/fips140"
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

// versionView is the result of `meridian version`.
type versionView struct {
	process.Build
	Go       string `json:"go"`
	Platform string `json:"platform"` // OS/architecture
	FIPS140  bool   `json:"fips140"`  // whether Go's FIPS 140-3 module is on
	// Module is the version of that module, or "latest" for a build without GOFIPS140.
	Module string `json:"fips140_module"`
}

func newVersionCommand() *cobra.Command {
	var o cliout.PrinterFlags
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Prints the release, and the commit that this binary was built from if Go recorded
it. 'go build' and 'go install' record it in a checkout, and 'go run' does with
-buildvcs=true. "modified" means that the source had uncommitted changes.`,
		Example: "  meridian version --output json",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := o.Check(c); err != nil {
				return err
			}
			v := versionView{
				Build:    process.ThisBuild(),
				Go:       runtime.Version(),
				Platform: runtime.GOOS + "/" + runtime.GOARCH,
				FIPS140:  fips140.Enabled(),
				Module:   fips140.Version(),
			}
			return o.Printer(c).Value(v, func(w io.Writer) {
				if o.Quiet {
					fmt.Fprintln(w, v.Version)
					return
				}
				source := ""
				if v.Date != "" {
					source = ", commit of " + v.Date
				}
				fips := ""
				if v.FIPS140 {
					fips = ", FIPS 140-3 mode with module " + v.Module
				}
				fmt.Fprintf(w, "meridian %s (%s, %s%s%s)\n", v.Version, v.Go, v.Platform, source, fips)
			})
		},
	}
	o.AddTo(c)
	return c
}
