package audit

import (
	"context"
	"encoding/json"
	"iter"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// warnOfOtherRegions says that a command has not read the audit logs of the partner and other linked regions.
func warnOfOtherRegions(ctx context.Context, s *cli.Session) {
	regions := s.UnsearchedRegions(ctx, nil, &s.Client)
	if len(regions) > 0 {
		s.WarnAlways("%s", kms.UnsearchedText(regions))
	}
}

// partnerCoverage says which records of the partner a search may have missed.
type partnerCoverage struct {
	Region string `json:"region"`
	Coverage
}

// fetchPair is like fetchAll for both regions of a pair. If the session's region is unavailable, it keeps the records
// of the partner, and sets s.outage.
func (s *searchRun) fetchPair(ctx context.Context, search *kms.AuditSearch) error {
	var isMerged bool
	var fetchErr error
	var searched []*kms.Client
	missing := s.AskPartner(ctx, func(partner *kms.Client) error {
		there, err := search.InPartner(ctx, partner)
		if err != nil {
			return err
		}
		isMerged = true
		s.view.Partner = &partnerCoverage{Region: s.Target.Partner.ID}
		own := newRegionLog(s.Target.Region, search.Pages(ctx), s.notePage)
		defer own.stop()
		other := newRegionLog(s.Target.Partner.ID, there.Pages(ctx), s.view.Partner.add)
		defer other.stop()
		fetchErr = s.merge(own, other)
		s.outage = own.err
		if fetchErr != nil { // there is no result
			return nil
		}
		if other.err == nil {
			searched = append(searched, partner)
		}
		return other.err
	})
	if !isMerged {
		fetchErr = s.fetchAll(ctx, search)
	}
	switch {
	case fetchErr != nil:
		return fetchErr
	case s.outage != nil:
		missing = append(missing, s.Target.Region)
	default:
		searched = append(searched, &s.Client)
	}
	s.view.UnsearchedRegions = s.UnsearchedRegions(ctx, missing, searched...)
	return nil
}

// merge handles the records of two regions in order of time. It continues if the partner fails, or own is unavailable.
func (s *searchRun) merge(own, other *regionLog) error {
	for {
		if !s.view.More { // beyond the limit, the pages at hand can still complete a write that has begun
			own.fill()
			other.fill()
		}
		if own.err != nil && clierr.ExitCode(own.err) != clierr.ExitUnavailable {
			return own.err
		}
		oldest := own
		if len(own.records) == 0 || len(other.records) > 0 && other.records[0].Time < own.records[0].Time {
			oldest = other
		}
		if len(oldest.records) == 0 {
			return nil
		}
		if err := s.handle([]string{oldest.take()}); err != nil {
			return err
		}
	}
}

// regionLog reads the matches of one region, a page at a time.
type regionLog struct {
	regionField string // the JSON field that take adds
	next        func() (*kms.AuditPage, error, bool)
	stop        func()
	onPage      func(*kms.AuditPage)
	records     []kms.AuditRecord // read, but not taken yet
	err         error
}

func newRegionLog(region string, pages iter.Seq2[*kms.AuditPage, error], onPage func(*kms.AuditPage)) *regionLog {
	quoted, _ := json.Marshal(region) // cannot fail for a string
	l := &regionLog{regionField: `"region":` + string(quoted), onPage: onPage}
	l.next, l.stop = iter.Pull2(pages)
	return l
}

// fill reads pages until l has a record, or the search has ended or failed.
func (l *regionLog) fill() {
	for len(l.records) == 0 && l.err == nil {
		page, err, ok := l.next()
		if !ok || err != nil {
			l.err = err
			return
		}
		l.onPage(page)
		for _, text := range page.Lines.Line {
			record, err := kms.ParseAuditRecord(text)
			if err != nil {
				l.err = err
				return
			}
			l.records = append(l.records, record)
		}
	}
}

// take removes the oldest record, and returns it with the added field "region".
func (l *regionLog) take() string {
	text := l.records[0].Text()
	l.records = l.records[1:]
	return text[:len(text)-1] + "," + l.regionField + "}"
}
