package key

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// maxConcurrentCreates is how many keys --like works on at a time.
const maxConcurrentCreates = 16

// likeResults is the result of `meridian key create --like`, in the order of the file.
type likeResults struct {
	Keys []likeResult `json:"keys"`
}

type likeResult struct {
	ID      string   `json:"key_id,omitempty"`
	Like    string   `json:"like"` // the id of the key in the file
	Aliases []string `json:"aliases"`
	Done    string   `json:"done"` // created, would create, exists, skipped or failed
	Note    string   `json:"note,omitempty"`
}

// unfinishedDescription is the description of a new key until its last step. A repeat finds an interrupted key by it,
// even before the key has an alias.
func unfinishedDescription(model kms.Key) string {
	return "unfinished: repeat meridian key create --like for key " + model.ID
}

// likeCreator creates keys like those of a list, which are called models.
type likeCreator struct {
	*cli.Session
	dryRun bool
	// The keys that the region had at the start.
	byAlias, byDescription map[string]*kms.Key
}

// createLike runs `meridian key create --like`. It goes on past a key that fails.
func createLike(ctx context.Context, s *cli.Session, path string, dryRun bool) error {
	models, err := readKeyList(s, path)
	if err != nil {
		return err
	}
	c := &likeCreator{Session: s, dryRun: dryRun, byAlias: map[string]*kms.Key{}, byDescription: map[string]*kms.Key{}}
	if err := c.scan(ctx); err != nil {
		return err
	}
	results := make([]likeResult, len(models))
	var group errgroup.Group
	group.SetLimit(maxConcurrentCreates)
	if s.Explain {
		group.SetLimit(1)
	}
	for i, model := range models {
		group.Go(func() (err error) {
			results[i], err = c.ensure(ctx, model)
			if err != nil {
				results[i].Done = "failed"
				results[i].Note = err.Error()
			}
			return err
		})
	}
	err = group.Wait()
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("some keys may be unfinished, so repeat the command: %w", ctx.Err())
	case s.Explain:
		return cmp.Or(err, kms.ErrExplained)
	}
	return c.report(results, err)
}

func (c *likeCreator) scan(ctx context.Context) error {
	for k, err := range c.ScanKeys(ctx, kms.KeyScan{Details: true, OnWithheld: func(string) {}}) {
		if err != nil {
			return err
		}
		if k.AliasesUnknown {
			return clierr.Fail(clierr.ExitDenied,
				fmt.Errorf("--like needs %s to recognize existing keys; nothing was created", permissionListAliases))
		}
		for _, alias := range k.Aliases {
			c.byAlias[alias] = &k
		}
		if k.State != "PendingDeletion" {
			c.byDescription[k.Description] = &k
		}
	}
	return nil
}

// report prints the results, and names on stderr the keys that need attention. failure is the error of one key.
func (c *likeCreator) report(results []likeResult, failure error) error {
	shown := results
	if c.Quiet && c.IsHuman() {
		shown = slices.DeleteFunc(slices.Clone(results), func(r likeResult) bool { return r.ID == "" })
	}
	header := []string{"KEY", "LIKE", "RESULT", "ALIASES"}
	err := cliout.Rows(c.Printer, likeResults{results}, shown, header, func(r likeResult) []string {
		return []string{r.ID, r.Like, r.Done, joinShort(r.Aliases, 3)}
	})
	failed := 0
	for _, r := range results {
		if r.Note != "" {
			c.WarnAlways("%s: %s: %s", cmp.Or(joinShort(r.Aliases, 1), "key "+r.Like), r.Done, r.Note)
		}
		if r.Done == "failed" {
			failed++
		}
	}
	if failure != nil {
		return clierr.Fail(clierr.ExitCode(failure),
			fmt.Errorf("%d of %d keys failed; correct the causes above, and repeat the command", failed, len(results)))
	}
	return err
}

// ensure finds or creates the key like one model, and completes it.
func (c *likeCreator) ensure(ctx context.Context, model kms.Key) (likeResult, error) {
	r := likeResult{Like: model.ID, Aliases: model.Aliases, Done: "skipped", Note: reasonToSkip(model)}
	if r.Note != "" {
		return r, nil
	}
	k, err := c.findExisting(model)
	if err != nil {
		return r, err
	}
	writer := c.Client.CheckOnlyIf(c.dryRun)
	r.Done = "exists"
	if k == nil || k.Description == unfinishedDescription(model) {
		r.Done = "created"
		if c.dryRun {
			r.Done = "would create"
		}
	}
	if *model.CustomPolicy && (r.Done != "exists" || k.State != "Enabled") {
		r.Note = "the new key starts disabled, because the old one has a custom policy. " +
			"Run meridian key policy put, and then meridian key enable"
	}
	if k == nil {
		k, err = c.create(ctx, model)
		if k == nil {
			return r, err
		}
	}
	r.ID = k.ID
	return r, completeLike(ctx, writer, *k, model)
}

// create creates an unfinished key. A dry run checks the permissions for all steps, and returns nil.
func (c *likeCreator) create(ctx context.Context, model kms.Key) (*kms.Key, error) {
	request := kms.CreateKeyRequest{
		Description:             unfinishedDescription(model),
		KeySpec:                 model.Spec,
		KeyUsage:                model.Usage,
		EnableAutomaticRotation: model.RotationInterval != "",
		RotationInterval:        model.RotationInterval,
		Local:                   model.Pairing.IsLocal(),
	}
	if len(model.Tags) > 0 {
		request.Tags = model.Tags
	}
	// A caller who may not disable the key must not create it.
	if (c.dryRun || *model.CustomPolicy) && !c.Explain {
		check, id := c.CheckOnNewKey(request)
		_, err := c.CheckOnlyIf(true).CreateKey(ctx, request)
		if err == nil {
			err = completeLike(ctx, check, kms.Key{ID: id, Description: request.Description}, model)
		}
		if err != nil || c.dryRun {
			return nil, err
		}
	}
	k, err := c.CreateKey(ctx, request)
	if err != nil {
		return nil, err
	}
	k.Description = request.Description // --explain-api gets no response
	return &k, nil
}

// completeLike makes the writes that k still lacks. It disables the key before an alias leads applications to it.
func completeLike(ctx context.Context, c *kms.Client, k, model kms.Key) (err error) {
	isUnfinished := k.Description == unfinishedDescription(model)
	if isUnfinished && *model.CustomPolicy && k.State != "Disabled" && !hasCustomPolicy(k) {
		_, err = c.DisableKey(ctx, k.ID, kms.ScopeDefault)
	}
	for _, alias := range model.Aliases {
		if err == nil && !slices.Contains(k.Aliases, alias) {
			_, err = c.CreateAlias(ctx, alias, k.ID)
		}
	}
	if err == nil && model.DeletionProtection == "Enabled" && k.DeletionProtection != "Enabled" {
		_, err = c.SetDeletionProtection(ctx, k.ID, true, model.ProtectionReason)
	}
	if err == nil && isUnfinished {
		_, err = c.UpdateKeyDescription(ctx, k.ID, model.Description)
	}
	return err
}

func hasCustomPolicy(k kms.Key) bool { return k.CustomPolicy != nil && *k.CustomPolicy }

// findExisting returns the key that a model's aliases name, or else its unfinished key, or nil. It fails if that key
// cannot stand for the model.
func (c *likeCreator) findExisting(model kms.Key) (*kms.Key, error) {
	var k *kms.Key
	for _, alias := range model.Aliases {
		named := c.byAlias[alias]
		if k != nil && named != nil && named != k {
			return nil, fmt.Errorf("its aliases name two keys here, %s and %s; retarget or delete %s", k.ID, named.ID, alias)
		}
		k = cmp.Or(k, named)
	}
	k = cmp.Or(k, c.byDescription[unfinishedDescription(model)])
	if k == nil {
		return nil, nil
	}
	if k.ID == model.ID {
		return nil, fmt.Errorf("%s has the listed key itself; run the command in the new region", k.Region)
	}
	if property, permission := unknownProperty(*k); property != "" {
		return nil, fmt.Errorf("key %s exists, but you need %s to compare its %s", k.ID, permission, property)
	}
	if differences := compareWithModel(*k, model); len(differences) > 0 {
		return nil, fmt.Errorf("key %s exists, but differs: %s. Change that key, or delete its alias",
			k.ID, strings.Join(differences, "; "))
	}
	return k, nil
}

// compareWithModel describes the differences that completeLike leaves alone, because the key may be in use.
func compareWithModel(k, model kms.Key) (differences []string) {
	require := func(holds bool, format string, args ...any) {
		if !holds {
			differences = append(differences, fmt.Sprintf(format, args...))
		}
	}
	isUnfinished := k.Description == unfinishedDescription(model)
	require(k.State == "Enabled" || k.State == "Disabled" && *model.CustomPolicy, "its state is %s", k.State)
	require(k.Spec == model.Spec, "its spec is %s, not %s", k.Spec, model.Spec)
	require(k.Usage == model.Usage, "its usage is %s, not %s", k.Usage, model.Usage)
	require(k.Origin == model.Origin, "its origin is %s", k.Origin)
	require(k.RotationInterval == model.RotationInterval, "it has another rotation schedule")
	require(isUnfinished || k.Description == model.Description, "its description is not %q", model.Description)
	require(isUnfinished || !*model.CustomPolicy || k.State != "Enabled" || hasCustomPolicy(k),
		"it is enabled without a custom policy")
	for _, tag := range model.Tags {
		require(slices.Contains(k.Tags, tag), "it lacks the tag %s=%s", tag.Name, tag.Value)
	}
	return differences
}
