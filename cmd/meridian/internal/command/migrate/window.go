package migrate

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// windowFlag is --window, the daily period during which a run may work.
type windowFlag struct {
	text   string
	window migrate.Window
}

func (w *windowFlag) addTo(c *cobra.Command) {
	c.Flags().StringVar(
		&w.text, "window", "",
		"daily `HOURS` in local time during which the run works, such as 22:00-06:00; it waits outside them",
	)
}

// parse parses the flag's value, if it is set.
func (w *windowFlag) parse() (err error) {
	if w.text == "" {
		return nil
	}
	w.window, err = migrate.ParseWindow(w.text)
	if err != nil {
		return clierr.UsageError("--window %w", err)
	}
	return nil
}

// waitFunc returns a [migrate.Config.BeforeBatch] hook that pauses the run outside the window, or nil if there is no
// window.
func (w *windowFlag) waitFunc(p *cliout.Printer) func(context.Context) error {
	if w.text == "" {
		return nil
	}
	return func(ctx context.Context) error {
		return w.window.Wait(ctx, func(until time.Time) {
			if !p.Quiet {
				fmt.Fprintf(
					p.Err, "outside --window %s: waiting until %s; press Ctrl-C to stop, and resume the run later\n",
					w.text, until.Format("2006-01-02 15:04"),
				)
			}
		})
	}
}
