package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
)

// checkFlagValues applies the rules that all flags of a kind share to the flags that were given. The kind is the
// placeholder in the flag's help, so a new flag gets the rules without further code. It also checks the path in
// MERIDIAN_DIR.
func checkFlagValues(c *cobra.Command) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) { err = cmp.Or(err, checkFlagValue(f)) })
	if pathErr := config.CheckPath(firstEnv(DirVariable)); pathErr != nil {
		return clierr.UsageError("%s: %w", DirVariable, pathErr)
	}
	return err
}

// checkFlagValue checks a flag's values according to the placeholder in its usage text. A time, number or similar value
// must not be blank, and a DIR or FILE must pass config.CheckPath.
func checkFlagValue(f *pflag.Flag) error {
	values := []string{f.Value.String()}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	kind, _ := pflag.UnquoteUsage(f)
	for _, value := range values {
		switch kind {
		case "TIME", "WHEN", "HOURS", "NUMBER", "BYTES", "I/N":
			// An unset variable in a script must not remove a limit, an interval or an expiry.
			if strings.TrimSpace(value) == "" {
				return clierr.UsageError("--%s is empty: pass a value or omit the flag", f.Name)
			}
		case "DIR", "FILE":
			if err := config.CheckPath(value); err != nil {
				return clierr.UsageError("--%s: %w", f.Name, err)
			}
		}
	}
	return nil
}

// OnceFlag is a string flag that rejects a second value. It is for flags that people expect to be repeatable, where an
// ordinary flag would silently drop the first value.
type OnceFlag string

func (f *OnceFlag) String() string { return string(*f) }
func (f *OnceFlag) Type() string   { return "string" }

// Set implements pflag.Value.
func (f *OnceFlag) Set(value string) error {
	if *f != "" {
		return errors.New("this flag takes only one value: run the command once for each")
	}
	*f = OnceFlag(value)
	return nil
}
