package console

import (
	"context"
	"slices"
	"time"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

const (
	versionsPerPage = 10
	maxShownAliases = 50
	maxShownUsers   = 1000 // all that a region can have
)

// keyPage is the body of the page of one key.
type keyPage struct {
	Key          kms.Key
	AliasFailure *failure
	MoreAliases  bool // the key has more than maxShownAliases
	Tags         result[[]kms.Tag]
	Usage        result[*kms.KeyUsage]
	Chart        usageChart
	Versions     result[[]keyVersion]
	Pager        pager // of Versions
	Replicas     result[[]kms.ReplicaRow]
	Pair         []string // the regions of the pair, if the key is paired
	Users        result[kms.KeyUsers]
	Policy       result[lintedPolicy]
}

// keyVersion is a row of the table of versions.
type keyVersion struct {
	kms.KeyVersion
	Number   int // 1 is the oldest
	Pending  bool
	LastUsed string
}

func loadKey(ctx context.Context, f *frame) (page keyPage) {
	number, err := f.pageNumber()
	if err == nil && f.Param("id") == "" {
		err = clierr.UsageError("the address names no key")
	}
	if err == nil {
		page.Key, err = f.session.Describe(ctx, f.Param("id"))
		err = f.session.ExplainMissingKey(ctx, f.Param("id"), err)
	}
	if err != nil {
		f.fail(err)
		return page
	}
	s := f.session
	k := page.Key
	concurrently(
		func() { page.loadAliases(ctx, s, k.ID) },
		func() { page.Tags = newResult(s.ListTags(ctx, k.ID)) },
		func() { page.Usage = newResult(s.KeyUsageByDay(ctx, k)) },
		func() { page.loadVersions(ctx, f, k, number) },
		func() { page.Replicas = newResult(fetchReplicas(ctx, s, k)) },
		func() { page.Users = newResult(s.ListKeyUsers(ctx, k.ID, maxShownUsers)) },
		func() { page.Policy = newResult(fetchKeyPolicy(ctx, s, k.ID)) },
		func() { f.loadPairStatus(ctx, k.Pairing) },
	)
	f.correctKeyHome(k)
	f.counterparts[f.Region.ID] = f.Link("key", "id", k.ID)
	for _, replica := range page.Replicas.Value {
		f.counterparts[replica.Region] = f.Link("key", "region", replica.Region, "id", replica.Key)
	}
	if usage := page.Usage.Value; usage != nil {
		page.Chart = drawUsage(usage, time.Now())
		page.addLastUses(usage)
	}
	if k.Pairing.IsPaired() {
		page.Pair = append(s.PartnerIDs(ctx), k.Region)
	}
	f.Title = keyName(page.Key)
	if name := withoutARN(f.Param("id")); kms.IsAliasRef(name) {
		f.Title = name
	}
	return page
}

func (page *keyPage) loadAliases(ctx context.Context, s *cli.Session, id string) {
	for alias, err := range s.ListKeyAliases(ctx, id) {
		page.AliasFailure = newFailure(err)
		page.MoreAliases = err == nil && len(page.Key.Aliases) == maxShownAliases
		if err != nil || page.MoreAliases {
			return
		}
		page.Key.Aliases = append(page.Key.Aliases, alias.Name)
	}
}

func (page *keyPage) loadVersions(ctx context.Context, f *frame, k kms.Key, number int) {
	found, total, err := f.session.VersionPage(ctx, k.ID, number, versionsPerPage)
	page.Pager = f.newPager(number, versionsPerPage, total)
	var versions []keyVersion
	for i, version := range found {
		version.Primary = version.ID == k.PrimaryVersion
		versions = append(versions, keyVersion{
			KeyVersion: version,
			Number:     total - (number-1)*versionsPerPage - i,
			Pending:    k.MultiRegion != nil && k.MultiRegion.PendingVersion == version.ID,
			LastUsed:   "unknown",
		})
	}
	page.Versions = newResult(versions, err)
}

// addLastUses sets the last use of each version. The page names the uses that are not counted once, under the chart.
func (page *keyPage) addLastUses(usage *kms.KeyUsage) {
	for i := range page.Versions.Value {
		version := &page.Versions.Value[i]
		at := slices.IndexFunc(usage.Versions, func(v kms.VersionUsage) bool { return v.ID == version.ID })
		if at >= 0 {
			version.LastUsed = usage.FormatLastUse(usage.Versions[at].LastUse)
		}
	}
}

// fetchReplicas returns nothing for a key that has never been replicated.
func fetchReplicas(ctx context.Context, s *cli.Session, k kms.Key) ([]kms.ReplicaRow, error) {
	if k.MultiRegion == nil {
		return nil, nil
	}
	replicated, info, err := s.DescribeReplicas(ctx, k.ID)
	if err != nil {
		return nil, err
	}
	return kms.ReplicaRows(replicated, info.Region), nil
}

func fetchKeyPolicy(ctx context.Context, s *cli.Session, id string) (lintedPolicy, error) {
	document, _, err := s.KeyPolicy(ctx, id)
	if err != nil {
		return lintedPolicy{}, err
	}
	policy := lintedPolicy{Document: document.Text}
	policy.Findings, policy.Unchecked = lint(ctx, s, document)
	return policy, nil
}
