package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
)

// Trust says where a region lets data keys go.
type Trust struct {
	Trusted     []Description `json:"trusted"`
	Peers       []string      `json:"peers"`         // of the configuration of the node that answered
	ExportToAny bool          `json:"export_to_any"` // likewise
	Answered
}

// Find returns a trusted region, nil for another.
func (t *Trust) Find(id string) *Description {
	if i := slices.IndexFunc(t.Trusted, func(d Description) bool { return d.ID == id }); i >= 0 {
		return &t.Trusted[i]
	}
	return nil
}

// Trust asks the region whom it trusts.
func (s *Session) Trust(ctx context.Context) (*Trust, error) {
	var answer struct {
		Regions struct {
			Region []struct{ RegionId, Fingerprint, Endpoints, CA string }
		}
		Peers       struct{ RegionId []string }
		ExportToAny bool
	}
	resp, err := s.CallOwn(ctx, protocol.ActionListTrustedRegions, nil, &answer)
	trust := &Trust{[]Description{}, answer.Peers.RegionId, answer.ExportToAny, AnsweredBy(resp)}
	for _, r := range answer.Regions.Region {
		trust.Trusted = append(trust.Trusted, Description{ID: r.RegionId, Endpoints: strings.Split(r.Endpoints, ","), TransportKey: r.Fingerprint, CA: r.CA})
	}
	return trust, err
}

// TrustLine is what makes two regions know each other.
const TrustLine = "ssh HOST meridian region describe --with-access-key | meridian region trust - --both"

// reach finds regions through the one that is called by default: it is one of them ("" stands for it), or trusts them.
func (f *ClientFlags) reach(ctx context.Context, home Target, in io.Reader, ids ...string) ([]*Target, error) {
	// The environment has room for one access key. Where another region has no other, it is not this host's.
	if home.OnHost() && home.KeySource != fromFlags && slices.ContainsFunc(ids, home.lacksKeyOf) {
		if err := home.signAs(home.host); err != nil {
			return nil, err
		}
	}
	s, err := new(Session).With(&home)
	if err != nil {
		return nil, err
	}
	defer s.Client.Close()
	trust, err := s.Trust(ctx)
	if err != nil {
		return nil, FailAfter(err, "asking for trusted regions: ")
	}
	targets := make([]*Target, len(ids))
	for i, id := range ids {
		if id == "" || id == trust.Region {
			targets[i] = &home
		} else if targets[i], err = f.trusted(&home, trust, id, in); err != nil {
			return nil, err
		}
	}
	return targets, nil
}

func (t *Target) lacksKeyOf(id string) bool {
	return id != "" && id != t.Known.ID && !KeptKeyOf(t.Known.ID, id).Exists()
}

// trusted is a region as another has pinned it. Its access key is that of the flags, the kept one, or that of
// environment or profile.
func (f *ClientFlags) trusted(home *Target, trust *Trust, id string, in io.Reader) (*Target, error) {
	pinned := trust.Find(id)
	if pinned == nil {
		return nil, Fail(ExitNotFound, fmt.Errorf("region %s trusts no region %q (meridian region list). With a HOST of that one: %s", trust.Region, id, TrustLine))
	}
	d := *pinned
	kept := KeptKeyOf(trust.Region, id)
	var err error
	if !f.flagsNameKey() {
		d.AccessKey, err = kept.read()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, UsageError("the access key of region %s: %w", id, err)
		}
	}
	t := home.Described(&d, string(kept))
	if err = f.findKey(t, in); errors.Is(err, ErrNoAccessKey) {
		return nil, UsageError("%w for region %s on this host: set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET to one of its, or have one kept here: %s", err, id, TrustLine)
	}
	return t, err
}

// resolveTrusted finds the region of --region through this host's. The flags are about the one that is called.
func (f *ClientFlags) resolveTrusted(ctx context.Context, local *Target, in io.Reader) (*Target, error) {
	home := *local
	home.MinIndex = 0
	if err := new(ClientFlags).findCredentials(&home, in); err != nil {
		return nil, err
	}
	targets, err := f.reach(ctx, home, in, f.Region)
	if err != nil {
		return nil, err
	}
	targets[0].MinIndex = f.minIndex
	return targets[0], nil
}

var errExplainTrusted = UsageError("--explain-api sends nothing, so it can't ask where another region is: give --endpoint or --regions")

// Reach finds regions through the one that is called by default: it is one of them ("" stands for it), or trusts them.
func (s *Session) Reach(ctx context.Context, ids ...string) ([]*Target, error) {
	if s.Explain {
		return nil, errExplainTrusted
	}
	return new(ClientFlags).reach(ctx, *cmp.Or(s.Target.home, s.Target), s.In, ids...)
}

// Other is a session with another region: one of the same file, or else as Reach finds it.
func (v *Verb) Other(ctx context.Context, s *Session, id string) (*Session, error) {
	if file := s.Target.File; file != nil {
		r, err := PickRegion(file, id, "the file of regions")
		if err != nil {
			return nil, err
		}
		return v.InRegion(ctx, s, r)
	}
	targets, err := s.Reach(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.With(targets[0])
}

// Targets finds the regions of a run that calls more than one: in --regions or the dev instance, or else as Reach
// does, with the nodes that they have now.
func (f *ClientFlags) Targets(ctx context.Context, in io.Reader, ids ...string) ([]*Target, error) {
	home, err := f.locate()
	if err != nil {
		return nil, err
	}
	if home.File != nil {
		return f.targetsIn(ctx, home.File, in, ids)
	}
	if err := f.findCredentials(home, in); errors.Is(err, ErrNoAccessKey) {
		return nil, UsageError("%w for MERIDIAN_ENDPOINT: set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET", err)
	} else if err != nil {
		return nil, err
	}
	targets, err := f.reach(ctx, *home, in, ids...)
	if err != nil {
		return nil, err
	}
	for _, t := range targets {
		s, err := new(Session).With(t)
		if err != nil {
			return nil, err
		}
		// A region that can't tell is called where it is known; the run waits for it, or says what is wrong.
		if current, err := s.currentEndpoints(ctx); err == nil {
			t.Endpoints = current
		}
		s.Client.Close()
	}
	return targets, nil
}

// targetsIn are regions of a file. Where it has no access key for one, the environment or the profile does.
func (f *ClientFlags) targetsIn(ctx context.Context, file *ReadyFile, in io.Reader, ids []string) (targets []*Target, err error) {
	for _, id := range ids {
		t, err := f.target()
		if err != nil {
			return nil, err
		}
		if err := t.use(file, id, "the file of regions"); err != nil {
			return nil, err
		}
		if err := f.findCredentials(t, in); errors.Is(err, ErrNoAccessKey) {
			return nil, UsageError("%w for region %s: give it access_key_id and access_key_secret in the file of regions, or set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET, or make a profile of the official command line", err, id)
		} else if err != nil {
			return nil, err
		}
		f.preferNamedKey(ctx, t, in)
		targets = append(targets, t)
	}
	return targets, nil
}
