package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// plannableMethod is a transfer method that can also plan a run.
type plannableMethod interface {
	migrate.Method
	Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*remote.Plan, error)
	CountNeedSource(ctx context.Context, rows []*rowfile.Row) (int64, error)
}

// transfer is an open transfer method with its two sides and the rules for the rows.
type transfer struct {
	plannableMethod
	name    string // as recorded in journals
	from    *remote.Service
	to      *remote.Region
	rules   migrate.Rules
	options map[string]string // settings that affect the output, for the journal's header
	closers []func()
	check   *kms.MoveCheck // set by addRegionCheck
}

// Close closes the connections to both sides.
func (w *transfer) Close() {
	for _, closeSide := range w.closers {
		closeSide()
	}
}

// warnOfUnusedRules reports a mapping without effect. Only within one region does that fail no row.
func (w *transfer) warnOfUnusedRules(p *cliout.Printer) {
	if method, ok := w.plannableMethod.(*remote.ReEncrypt); ok {
		for _, name := range method.UnusedRules() {
			p.WarnAlways("--map: none of the rows that this command has read is under %s.", name)
		}
	}
}

// methodFlags select the regions, the transfer method, and the rules for the rows.
type methodFlags struct {
	regions        regionFlags
	transport      string
	mapping        []string
	name           string
	allowPlaintext bool
	contexts       []string
	skip           []string
	tags           []string
	rate           int
	padding        string

	surveyed surveyedKeys
}

// surveyedKeys is what the census of --places has learned about the keys, for the runs that follow it.
type surveyedKeys struct {
	tagged    *migrate.Selection // nil without --tag
	elsewhere map[string]bool    // the keys of third regions, whose rows are skipped and do not fail
}

func (f *methodFlags) addTo(c *cobra.Command) {
	f.regions.addTo(c)
	fl := c.Flags()
	fl.StringVar(
		&f.transport, "transport-key", "",
		"destination `KEY` that encrypts data keys in transit with the standard method",
	)
	fl.StringArrayVar(
		&f.mapping, "map", nil,
		"`RULE` FROM => TO that maps a source key to a destination key, by alias, id or ARN; * matches any text "+
			"(default: alias/* => alias/*, * => alias/* for the keys of Vault, and the same key within one region)",
	)
	fl.StringVar(
		&f.name, "way", "",
		"migration method; `WAY` is native, standard or plaintext (default: native if both regions are Meridian and "+
			"--transport-key is not set, otherwise standard)",
	)
	fl.BoolVar(
		&f.allowPlaintext, "allow-plaintext", false,
		"allow data keys to be in plaintext in this process's memory",
	)
	fl.StringArrayVar(
		&f.contexts, "map-context", nil,
		"rule for the encryption context of every new ciphertext: `NAME=VALUE` sets an entry, NAME removes it",
	)
	fl.StringArrayVar(&f.skip, "skip-key", nil, "source `KEY` whose rows are left unchanged")
	fl.StringArrayVar(
		&f.tags, "tag", nil,
		"move only the rows under the source's keys with the tag `NAME=VALUE` (repeatable; all must match)",
	)
	fl.IntVar(&f.rate, "rate", 0, "most `ROWS` per second that the source is asked to decrypt; 0 means no limit")
	fl.StringVar(
		&f.padding, "base64-padding", "",
		"whether new ciphertexts in Base64 are padded with =, if the rows do not show it; `CHOICE` is yes or no",
	)
	cli.CompleteFlag(c, "way", methodNames)
	cli.CompleteFlag(c, "base64-padding", []string{"yes", "no"})
}

// methodNames lists the values of --way.
var methodNames = []string{journal.MethodNative, journal.MethodStandard, journal.MethodPlaintext}

// chosen returns the method that the flags select, or "" if it is left to what the regions support.
func (f *methodFlags) chosen() string {
	switch {
	case f.name != "":
		return f.name
	case f.regions.isWithinRegion():
		return journal.MethodReEncrypt
	case f.allowPlaintext, remote.IsExternal(f.regions.from):
		return journal.MethodPlaintext
	case f.transport != "":
		return journal.MethodStandard
	}
	return ""
}

// check rejects flags that do not fit the method. moves is true if the command will move data keys; only then does
// --way plaintext need --allow-plaintext.
func (f *methodFlags) check(moves bool) error {
	isExternal := remote.IsExternal(f.regions.from)
	switch method := f.chosen(); {
	case f.rate < 0:
		return clierr.UsageError("--rate must be 0 or more")
	case f.padding != "" && f.padding != "yes" && f.padding != "no":
		return clierr.UsageError("--base64-padding %q: want yes or no", f.padding)
	case f.regions.isWithinRegion():
		if method != journal.MethodReEncrypt || f.allowPlaintext || f.transport != "" {
			return clierr.UsageError("--way, --transport-key and --allow-plaintext do not apply within one region")
		}
	case isExternal && method != journal.MethodPlaintext:
		return clierr.UsageError("--way %s applies only if the source is a region", method)
	case isExternal && !f.allowPlaintext:
		return clierr.UsageError(
			"%s can only decrypt, so the plaintexts pass through this process's memory; pass --allow-plaintext to allow "+
				"that",
			f.regions.from,
		)
	case method != "" && !slices.Contains(methodNames, method):
		return clierr.UsageError("--way %q: want native, standard or plaintext", method)
	case method == journal.MethodPlaintext && !f.allowPlaintext && moves:
		return clierr.UsageError(
			"--way plaintext exposes data keys in plaintext in this process's memory; pass " +
				"--allow-plaintext to allow that",
		)
	case method != journal.MethodPlaintext && f.allowPlaintext:
		return clierr.UsageError(
			"--allow-plaintext applies only to --way plaintext; the %s method never exposes a data key in plaintext",
			method,
		)
	case method != journal.MethodStandard && f.transport != "":
		return clierr.UsageError("--transport-key applies only to the standard method, not to --way %s", method)
	case method == journal.MethodStandard && f.transport == "":
		return clierr.UsageError(
			"--transport-key KEY is required: an RSA_2048 key in the destination region that encrypts data keys in " +
				"transit; create one with meridian key create --spec RSA_2048 --usage encrypt",
		)
	}
	return nil
}

// checkNewContexts checks the flags that give the new ciphertexts entries which the source does not confirm.
func (f *methodFlags) checkNewContexts(c *cobra.Command) error {
	if err := cli.CheckNewContext(c.Flag("context")); err != nil && f.regions.fromVault() {
		return err
	}
	return cli.CheckNewContext(c.Flag("map-context"))
}

// open connects to both sides and sets up the transfer method and the rules.
func (f *methodFlags) open(ctx context.Context, c *cobra.Command, p *cliout.Printer) (*transfer, error) {
	mapping, err := f.parseMapping()
	if err != nil {
		return nil, clierr.UsageError("--map: %w", err)
	}
	w := &transfer{name: f.chosen(), options: map[string]string{"mapping": strings.Join(f.mapping, "; ")}}
	w.rules.Contexts, err = migrate.ParseContextRules(f.contexts)
	if err != nil {
		return nil, clierr.UsageError("--map-context: %w", err)
	}
	if f.padding != "" {
		w.rules.Padded = new(f.padding == "yes")
	}
	if err := f.regions.check(c); err != nil {
		return nil, err
	}
	connect := f.connectRegions
	if remote.IsExternal(f.regions.from) {
		connect = f.connectExternal
	}
	if err := connect(ctx, c, p, w, mapping); err != nil {
		w.Close()
		return nil, err
	}
	if f.rate > 0 {
		w.from.LimitRate(f.rate)
	}
	if len(f.contexts) > 0 {
		w.options["contexts"] = journal.RedactValues(f.contexts)
	}
	if login := target.Getenv(target.LoginVariable); login != "" { // it decides which deployment a region id means
		w.options["login"] = login
	}
	if len(f.skip) > 0 {
		w.options["skipped keys"] = strings.Join(f.skip, "; ")
	}
	return w, nil
}

// awsARNPrefix matches the start of a rule whose source key is an AWS ARN.
var awsARNPrefix = regexp.MustCompile(`^\s*arn:aws(-cn)?:kms:`)

// parseMapping parses --map. Vault has no aliases, so by default each of its keys maps to the alias of its name.
func (f *methodFlags) parseMapping() (remote.Mapping, error) {
	var rules []string
	for _, rule := range f.mapping {
		if !remote.IsExternal(f.regions.from) { // the keys of AWS KMS match by their whole ARNs
			rule = awsARNPrefix.ReplaceAllString(rule, "acs:kms:")
		}
		rules = append(rules, rule)
	}
	if len(rules) == 0 && f.regions.isWithinRegion() {
		return remote.Mapping{}, nil
	}
	if len(rules) == 0 && f.regions.fromVault() {
		rules = []string{"* => alias/*"}
	}
	mapping, err := remote.ParseMapping(rules)
	if err == nil && f.regions.from != "" {
		err = mapping.CheckSource(f.regions.from)
	}
	return mapping, err
}

// connectRegions opens both regions, and stores them, their method and the skipped keys in w.
func (f *methodFlags) connectRegions(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, w *transfer, mapping remote.Mapping,
) error {
	ids := slices.Compact([]string{f.regions.from, f.regions.to})
	regions, err := f.regions.open(ctx, c, p, ids...)
	if err != nil {
		return err
	}
	from := regions[0]
	w.from = from.Service
	w.to = regions[len(regions)-1]
	w.closers = []func(){from.Close, w.to.Close}
	if len(f.tags) > 0 {
		if err := f.selectTagged(ctx, p, from, w); err != nil {
			return clierr.Wrap(err, "--tag in %s: ", from.ID)
		}
		mapping.Only = w.rules.Only
	}
	ctx, cancel := f.regions.startContext(ctx)
	defer cancel()
	if err := f.regions.identify(ctx, regions...); err != nil {
		return err
	}
	if err := f.connect(ctx, from, w, mapping); err != nil {
		return err
	}
	w.rules.Skip, err = from.KeyIDs(ctx, f.skip)
	if err != nil {
		return clierr.Wrap(f.regions.callError(err), "--skip-key: ")
	}
	if len(f.surveyed.elsewhere) > 0 {
		named := w.rules.Skip
		w.rules.Skip = maps.Clone(f.surveyed.elsewhere)
		maps.Copy(w.rules.Skip, named)
	}
	return nil
}

// connect creates the transfer method that w.name selects, native by default, and stores it in w. The standard method
// adds its transport key to w.options.
func (f *methodFlags) connect(ctx context.Context, from *remote.Region, w *transfer, mapping remote.Mapping) error {
	if w.name == journal.MethodReEncrypt {
		method, err := remote.NewReEncrypt(ctx, from, mapping)
		if err != nil {
			return clierr.Wrap(f.regions.callError(err), "--map: ")
		}
		w.plannableMethod = method
		return nil
	}
	if w.name == journal.MethodPlaintext {
		plaintext := remote.NewPlaintext(from, w.to, mapping)
		plaintext.PlanDecrypts = f.allowPlaintext
		w.plannableMethod = plaintext
		return nil
	}
	if w.name != journal.MethodStandard {
		return f.connectNative(ctx, from, w, mapping)
	}
	transport, err := remote.FindTransport(ctx, w.to, f.transport)
	if errors.Is(err, remote.ErrNoTransportKey) {
		return clierr.UsageError("--transport-key: %w", err)
	}
	if err != nil {
		return clierr.Wrap(f.regions.callError(err), "transport key: ")
	}
	w.plannableMethod = remote.NewStandard(from, w.to, transport, mapping)
	w.options["transport key"] = transport.Key
	return nil
}

// connectNative creates the native method and stores it and its name in w. If that was only the default and a region
// lacks it, the error explains what the standard method needs.
func (f *methodFlags) connectNative(
	ctx context.Context, from *remote.Region, w *transfer, mapping remote.Mapping,
) error {
	native, err := remote.NewNative(ctx, from, w.to, mapping)
	switch {
	case errors.Is(err, remote.ErrNotMeridian) && w.name == "":
		return clierr.UsageError(
			"%w; to use the standard method, pass --transport-key KEY with an RSA_2048 key of %s", err, w.to.ID,
		)
	case err != nil:
		return clierr.Wrap(f.regions.callError(err), "transport key: ")
	}
	w.plannableMethod = native
	w.name = journal.MethodNative
	return nil
}

// warnOfPlaintext prints a warning if the plaintext method is in use, even with --quiet.
func (f *methodFlags) warnOfPlaintext(p *cliout.Printer) {
	if f.chosen() == journal.MethodPlaintext {
		fmt.Fprintln(
			p.Err,
			"warning: data keys are in plaintext in this process's memory while they are moved; the journal and the "+
				"report record this",
		)
	}
}
