package console

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/console"
)

// startTimeout limits each step of the start that calls a region. The console also starts while regions are down.
const startTimeout = 5 * time.Second

// openRegions returns the session's region and, unless a flag selects that region, all others that the command line
// knows. The caller must call closeRegions, even after an error.
func openRegions(
	ctx context.Context, api *cli.APICommand, s *cli.Session, flags *pflag.FlagSet,
) ([]console.Region, error) {
	regions := []console.Region{{ID: api.Flags.Region, Session: s}}
	if s.Target.Known != nil {
		regions[0].ID = s.Target.Known.ID
	}
	if api.Flags.Region == "" && len(api.Flags.Endpoints) == 0 {
		for _, id := range otherRegionIDs(ctx, s) {
			stepCtx, cancel := context.WithTimeout(ctx, startTimeout)
			other, err := api.OtherRegion(stepCtx, s, id)
			cancel()
			regions = append(regions, console.Region{ID: id, Session: other, Err: err})
		}
	}
	shared, err := connectionFlags(flags)
	if err != nil {
		return regions, err
	}
	var wg sync.WaitGroup
	for i := range regions {
		r := &regions[i]
		// A command always names its region, so that it cannot change another one in a terminal with other settings.
		r.Flags = append([]string{"--region", r.ID}, shared...)
		if r.ID == "" || len(api.Flags.Endpoints) > 0 {
			r.Flags = append([]string{"--endpoint", strings.Join(s.Target.Endpoints, ",")}, shared...)
		}
		if r.Err == nil {
			wg.Go(func() { introduce(ctx, r) })
		}
	}
	wg.Wait()
	return regions, ctx.Err()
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

// introduce finds out who the session signs as, and the region's id if only endpoints are known. This host's node is
// only one endpoint, so it also adds those of the other members. The pages explain a call that fails here.
func introduce(ctx context.Context, r *console.Region) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	s := r.Session
	var caller struct{ Arn string }
	resp, err := s.Client.CallVersion(ctx, client.STSVersion, protocol.ActionGetCallerIdentity, nil, &caller)
	r.ID = cmp.Or(r.ID, resp.Region, s.Target.Endpoints[0])
	if err != nil {
		r.Caller = "access key " + s.Target.AccessKeyID
		return
	}
	r.Caller = cli.CallerName(caller.Arn)
	if !s.Target.IsHostNode() {
		return
	}
	members, err := s.Members(ctx)
	if err == nil {
		s, err = s.WithMemberEndpoints(members, s.Target.HostNode().Node.ID)
	}
	if err == nil {
		r.Session = s
	}
}

// connectionFlags returns the flags of this command that another command needs to reach a region with the same access
// key, except for --region and --endpoint. None of them has a secret as its value. Paths become absolute, for use in
// any directory.
func connectionFlags(flags *pflag.FlagSet) (words []string, err error) {
	for _, name := range []string{"access-key-id", "profile", "signature"} {
		if flags.Changed(name) {
			words = append(words, "--"+name, flags.Lookup(name).Value.String())
		}
	}
	for _, name := range []string{"regions", "ca", "config", "access-key-secret-file"} {
		path := flags.Lookup(name).Value.String()
		if path == "" || path == "-" { // Without stdin, a command prompts for the secret.
			continue
		}
		path, err = filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		words = append(words, "--"+name, path)
	}
	return words, nil
}
