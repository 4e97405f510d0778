package key

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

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

// likeCreator creates keys like those of a list, which are called models.
type likeCreator struct {
	*cli.Session
	dryRun  bool
	byAlias map[string]*kms.Key // the keys that the region had at the start
}

// createLike runs `meridian key create --like`. It goes on past a key that fails.
func createLike(ctx context.Context, s *cli.Session, path string, dryRun bool) error {
	models, err := readKeyList(s, path)
	if err != nil {
		return err
	}
	c := &likeCreator{Session: s, dryRun: dryRun, byAlias: map[string]*kms.Key{}}
	if err := c.scan(ctx); err != nil {
		return err
	}
	results := make([]likeResult, len(models))
	err = cmp.Or(cli.Concurrently(ctx, s, models, func(i int, model kms.Key) (err error) {
		// An interrupt lets a key finish, because a repeat recognizes it only by its alias.
		results[i], err = c.ensure(context.WithoutCancel(ctx), model)
		if err != nil {
			results[i].Done = "failed"
			results[i].Note = err.Error()
		}
		return err
	})...)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("some keys may be missing, so repeat the command: %w", ctx.Err())
	case s.Explain:
		return cmp.Or(err, kms.ErrExplained)
	}
	return c.report(results, err)
}

func (c *likeCreator) scan(ctx context.Context) error {
	for k, err := range c.ScanKeys(ctx, kms.KeyScan{Details: true}) {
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
	if !slices.ContainsFunc(results, func(r likeResult) bool { return r.Done != "skipped" }) {
		return errors.New("every key was skipped, so nothing was created; correct the causes above, and list the keys again")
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
	if *model.CustomPolicy && (k == nil || k.State != "Enabled") {
		r.Note = "the new key starts disabled, because the old one has a custom policy. " +
			"Run meridian key policy put, and then meridian key enable"
	}
	if k != nil {
		r.ID = k.ID
		r.Done = "exists"
		return r, completeLike(ctx, c.Client.CheckOnlyIf(c.dryRun), *k, model)
	}
	r.Done = "created"
	if c.dryRun {
		r.Done = "would create"
	}
	r.ID, err = c.create(ctx, model)
	return r, err
}

func requestLike(model kms.Key) kms.CreateKeyRequest {
	request := kms.CreateKeyRequest{
		Description:             model.Description,
		KeySpec:                 model.Spec,
		KeyUsage:                model.Usage,
		EnableAutomaticRotation: model.RotationInterval != "",
		RotationInterval:        model.RotationInterval,
		Local:                   model.Pairing.IsLocal(),
	}
	if len(model.Tags) > 0 {
		request.Tags = model.Tags
	}
	return request
}

// create creates a key like the model, if the caller may make all its writes. A dry run checks only that.
func (c *likeCreator) create(ctx context.Context, model kms.Key) (id string, _ error) {
	request := requestLike(model)
	if !c.Explain {
		check, id := c.CheckOnNewKey(request)
		_, err := c.CheckOnlyIf(true).CreateKey(ctx, request)
		if err == nil {
			err = completeLike(ctx, check, kms.Key{ID: id}, model)
		}
		if err != nil || c.dryRun {
			return "", err
		}
	}
	k, err := c.CreateKey(ctx, request)
	if err != nil {
		return "", err
	}
	if err := completeLike(ctx, &c.Client, k, model); err != nil {
		return k.ID, clierr.Wrap(err, "key %s is incomplete; delete it if it has no alias: ", k.ID)
	}
	return k.ID, nil
}

// completeLike makes the writes that k still lacks. It disables a new key before an alias leads applications to it.
func completeLike(ctx context.Context, c *kms.Client, k, model kms.Key) (err error) {
	if len(k.Aliases) == 0 && *model.CustomPolicy {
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
	return err
}

// findExisting returns the key that a model's aliases name, or nil. It fails if that key cannot stand for the model.
func (c *likeCreator) findExisting(model kms.Key) (*kms.Key, error) {
	var k *kms.Key
	for _, alias := range model.Aliases {
		named := c.byAlias[alias]
		if k != nil && named != nil && named != k {
			return nil, fmt.Errorf("its aliases name two keys here, %s and %s; retarget or delete %s", k.ID, named.ID, alias)
		}
		k = cmp.Or(k, named)
	}
	if k == nil {
		return nil, nil
	}
	if k.ID == model.ID {
		return nil, fmt.Errorf("%s has the listed key itself; run the command in the new region", k.Region)
	}
	if property, permission := unknownProperty(*k); property != "" {
		return nil, fmt.Errorf("key %s exists, but you need %s to compare its %s", k.ID, permission, property)
	}
	var d keyDifferences
	d.require(k.State == "Enabled" || k.State == "Disabled" && *model.CustomPolicy, "its state is %s", k.State)
	d.compare(*k, requestLike(model), false) // completeLike adds the protection
	d.require(!*model.CustomPolicy || k.State != "Enabled" || *k.CustomPolicy, "it is enabled without a custom policy")
	if len(d) > 0 {
		return nil, fmt.Errorf("key %s exists, but differs: %s. Change that key, or delete its alias",
			k.ID, strings.Join(d, "; "))
	}
	return k, nil
}
