package console

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/console"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/regionstatus"
)

// startTimeout limits each step of the start that calls a region. The console also starts while regions are down.
const startTimeout = 5 * time.Second

// openRegions returns the session's region and, unless a flag selects that region, all others that the command line
// knows. The caller must call closeRegions, even after an error.
func openRegions(
	ctx context.Context, api *cli.APICommand, s *cli.Session, flags *pflag.FlagSet,
) ([]console.Region, error) {
	regions := []console.Region{{ID: cmp.Or(api.Flags.Region, s.Target.Region), Session: s}}
	if s.Target.Known != nil {
		regions[0].ID = s.Target.Known.ID
	}
	if api.Flags.Region == "" && len(api.Flags.Endpoints) == 0 {
		for _, id := range otherRegionIDs(ctx, s) {
			other, err := openOtherRegion(ctx, api, s, id)
			regions = append(regions, console.Region{ID: id, Session: other, Err: err})
		}
		partner := s.Target.Partner
		if partner != nil && !slices.ContainsFunc(regions, func(r console.Region) bool { return r.ID == partner.ID }) {
			other, err := api.OtherRegion(ctx, s, partner.ID)
			regions = append(regions, console.Region{ID: partner.ID, Session: other, Err: err})
		}
	}
	targetFlags, errTarget := givenFlags(flags, "regions", "ca", "signature")
	keyFlags, errKey := givenFlags(flags, "access-key-id", "access-key-secret-file", "config", "profile")
	if err := errors.Join(errTarget, errKey); err != nil {
		return regions, err
	}
	var wg sync.WaitGroup
	for i := range regions {
		r := &regions[i]
		// A command always names its region, so that it cannot change another one in a terminal with other settings.
		r.Flags = []string{"--region", r.ID}
		if r.ID == "" || len(api.Flags.Endpoints) > 0 {
			r.Flags = []string{"--endpoint", strings.Join(s.Target.Endpoints, ",")}
		}
		r.Flags = append(r.Flags, targetFlags...)
		if r.Err != nil {
			continue
		}
		if r.Session.Target.AccessKeyID == s.Target.AccessKeyID {
			r.Flags = append(r.Flags, keyFlags...)
		}
		wg.Go(func() {
			addMemberEndpoints(ctx, r)
			introduce(ctx, r)
		})
	}
	wg.Wait()
	return regions, ctx.Err()
}

// openOtherRegion returns a session for a region from otherRegionIDs. If the user has chosen another access key than
// the one in the dev instance or regions file, that choice holds for every region, so that none is viewed as root.
func openOtherRegion(ctx context.Context, api *cli.APICommand, s *cli.Session, id string) (*cli.Session, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	t := s.Target
	if t.File == nil || t.Known.AccessKeyID == "" || t.Known.AccessKeyID == t.AccessKeyID {
		return api.OtherRegion(ctx, s, id)
	}
	return api.OtherRegionAsCaller(ctx, s, id)
}

func closeRegions(regions []console.Region) {
	for _, r := range regions {
		if r.Session != nil {
			r.Session.Client.Close()
		}
	}
}

// otherRegionIDs returns the regions besides the session's own that --region can name.
func otherRegionIDs(ctx context.Context, s *cli.Session) (ids []string) {
	t := s.Target
	switch {
	case t.File != nil:
		for _, r := range t.File.Regions {
			if r.ID != t.Known.ID {
				ids = append(ids, r.ID)
			}
		}
	case t.IsHostNode():
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		trust, err := s.Trust(ctx)
		if err != nil {
			s.WarnAlways("other regions are shown only with --region, because listing them failed: %v", err)
		}
		for _, r := range trust.Trusted {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// addMemberEndpoints makes the session for this host's node also call the other members, so that the pages work while
// that node is down. If the members cannot be found, the session stays as it is.
func addMemberEndpoints(ctx context.Context, r *console.Region) {
	if !r.Session.Target.IsHostNode() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var members kms.Members
	for _, n := range regionstatus.NewTarget(r.Session).Fetch(ctx).Nodes {
		members.Nodes = append(members.Nodes, kms.Member{ID: n.ID, Endpoint: n.Endpoint})
	}
	withMembers, err := r.Session.WithMemberEndpoints(&members, r.Session.Target.HostNode().Node.ID)
	if err == nil {
		r.Session = withMembers
	}
}

// introduce finds out who the session signs as, and the region's id if only endpoints are known. If the call fails, the
// pages will explain why.
func introduce(ctx context.Context, r *console.Region) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	s := r.Session
	caller, info, err := s.Direct().CallerIdentity(ctx)
	r.ID = cmp.Or(r.ID, info.Region, s.Target.Endpoints[0])
	r.Caller = "access key " + s.Target.AccessKeyID
	switch {
	case err == nil:
		r.Caller = kms.CallerName(caller.ARN)
	case s.Target.Login != nil:
		r.Caller = s.Target.Login.User
	case s.Target.Session != nil:
		r.Caller = "a session"
	case s.Target.Workload != nil:
		r.Caller, _ = protocol.ParseRoleARN(s.Target.Workload.RoleARN) // the client has checked it
	}
}

// givenFlags returns those of the named flags that the user gave, with their values, for use in other commands. None of
// them has a secret as its value.
func givenFlags(flags *pflag.FlagSet, names ...string) (words []string, err error) {
	for _, name := range names {
		flag := flags.Lookup(name)
		if !flag.Changed {
			continue
		}
		value := flag.Value.String()
		if placeholder, _ := pflag.UnquoteUsage(flag); placeholder == "FILE" {
			value, err = reusablePath(value)
			if err != nil {
				return nil, err
			}
		}
		words = append(words, "--"+name, value)
	}
	return words, nil
}

// reusablePath returns a path that works in any directory. For stdin or a pipe, it returns a placeholder.
func reusablePath(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || strings.HasPrefix(path, "/dev/") {
		return "FILE", nil
	}
	return filepath.Abs(path)
}
