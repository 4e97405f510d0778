package target

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/signin"
)

// This file takes a target's endpoints and credentials from a login.

// findLogin returns the login that has a region, or nil. Unlike SelectLogin, it reads LoginVariable only to choose
// among several, because a command may call two deployments.
func findLogin(region string) (*signin.Login, error) {
	all, err := LoginDir().ReadLogins()
	all = withRegion(all, region)
	switch {
	case err != nil, !hasActive(all):
		return nil, err
	case len(all) == 1:
		return all[0], nil
	}
	return selectLoginWith(region)
}

// selectLoginWith is SelectLogin, but fails if the named login lacks the region.
func selectLoginWith(region string) (*signin.Login, error) {
	l, err := SelectLogin(region)
	if l != nil && region != "" && !l.Settings.HasRegion(region) {
		return nil, clierr.Wrap(ErrLoginLacksRegion(&l.Settings, region), "%s: ", LoginVariable)
	}
	return l, err
}

// firstWithLogin returns the first of the regions for which findLogin has a login or an error, or "".
func firstWithLogin(regions []string) string {
	for _, id := range regions {
		if l, err := findLogin(id); l != nil || err != nil {
			return id
		}
	}
	return ""
}

// useLoginRegion makes a login the target of a command without an endpoint. If region is empty, that is the default
// login. It does nothing if the environment selects the dev instance or this host's node.
func (f *ClientFlags) useLoginRegion(t *Target, region string) (isUsed bool, _ error) {
	if Getenv(DevFileVariable) != "" {
		return false, nil
	}
	choose := selectLoginWith
	if region != f.Region { // it is only one of the command's regions
		choose = findLogin
	}
	l, err := choose(region)
	isDamaged := clierr.ExitCode(err) == clierr.ExitDenied && Getenv(LoginVariable) == ""
	switch {
	case isDamaged && (f.hasKeyFlags() || CredentialsVariable() != ""):
		return false, nil
	case err != nil:
		return false, err
	case l == nil:
		return false, checkOtherLogins(region)
	case Getenv(LoginVariable) != "":
	case f.prefersNodeTo(l):
		return false, nil
	default:
		err = checkAgainstDev(l, region)
	}
	t.useLogin(l, cmp.Or(region, l.Region))
	return true, err
}

func (t *Target) useLogin(l *signin.Login, region string) {
	t.UseSettings(&l.Settings, region)
	t.EndpointSource = KeySourceLogin
	t.locatedBy = l
}

// checkOtherLogins returns an error for a region that no active login has, unless this host may still find it.
func checkOtherLogins(region string) error {
	all, err := LoginDir().ReadLogins()
	if region == "" || len(all) == 0 {
		return err
	}
	_, dev, err := findLocal()
	if dev != nil && !dev.lists(region) && len(withRegion(all, region)) > 0 {
		return clierr.Fail(clierr.ExitNotFound,
			fmt.Errorf("you are logged out of %s: run meridian login --region %[1]s", region))
	}
	all = slices.DeleteFunc(all, isLoggedOut)
	if len(all) == 0 || !errors.Is(err, ErrNoEndpoint) {
		return nil
	}
	var known signin.Settings
	for _, l := range all {
		known.Regions = append(known.Regions, l.Settings.Regions...)
	}
	return ErrLoginLacksRegion(&known, region)
}

// prefersNodeTo reports whether the environment names a node that takes precedence over a login. A directory that is
// missing or unreadable counts too, so that the search for the node reports it.
func (f *ClientFlags) prefersNodeTo(l *signin.Login) bool {
	if Getenv(DirVariable) == "" && !config.DefinesNode(os.Environ()) {
		return false
	}
	h, err := loadHostNode()
	switch {
	case err != nil:
		return true
	case h != nil:
		return cmp.Or(f.Region, h.Region.ID) == h.Region.ID || !l.Settings.HasRegion(h.Region.ID)
	}
	_, err = os.Stat(Getenv(DirVariable))
	return err != nil && f.Region == ""
}

// useLoginSession signs with the session of the login to the target's deployment, if there is one. A session that has
// ended still counts, because the command would otherwise run as root on a node's host.
func (f *ClientFlags) useLoginSession(t *Target) (isUsed bool, _ error) {
	if f.namesProfile() {
		return false, nil
	}
	l, err := t.matchLogin(f.Region)
	if l == nil {
		return false, err
	}
	t.signWithLogin(l)
	return true, nil
}

// matchLogin returns the login to the target's deployment, or nil. named is the value of --region.
func (t *Target) matchLogin(named string) (*signin.Login, error) {
	if t.locatedBy != nil {
		return t.locatedBy, nil
	}
	all, err := Logins()
	if err != nil {
		return nil, err
	}
	if l := loginAt(all, t.Endpoints); l != nil {
		return l, nil
	}
	region := cmp.Or(t.ID(), named)
	choose := findLogin
	if region == "" {
		choose = SelectLogin
	}
	l, err := choose(region)
	if l == nil || !t.mayBelongTo(&l.Settings) {
		return nil, err
	}
	return l, nil
}

// hasLogin reports whether the user is logged in to the target's deployment, even if other credentials sign. On a
// node's host, a region id means a trusted region instead.
func (t *Target) hasLogin() bool {
	all, _ := Logins() // other credentials do not depend on that file
	return !t.IsHostNode() && t.home == nil && Getenv(DevFileVariable) == "" && loginAt(all, t.Endpoints) != nil
}

func (t *Target) signWithLogin(l *signin.Login) {
	t.useAccessKey("", nil, KeySourceLogin)
	t.Session = LoginDir().Follow(l)
	t.Login = &l.Settings
	t.LoginName = l.Name
	t.CA = []byte(JoinCAs(string(t.CA), LoginRegion(&l.Settings, l.Region).CA))
}

// checkNamedLogin fails if another variable has overridden the login that LoginVariable names. A flag may do so.
func (f *ClientFlags) checkNamedLogin(t *Target) error {
	if Getenv(LoginVariable) == "" || f.hasKeyFlags() || f.RegionsFile != "" || len(f.Endpoints) > 0 {
		return nil
	}
	l, err := SelectLogin("")
	if err != nil || l.Name == t.LoginName {
		return err
	}
	return clierr.UsageError("%s is set, but the endpoint comes from %s, and the credentials from %s; unset one of them",
		LoginVariable, t.EndpointSource, t.KeySource)
}

func listsEndpoint(s *signin.Settings, endpoints []string) bool {
	return slices.ContainsFunc(s.Regions, func(r signin.Region) bool {
		return slices.ContainsFunc(r.Endpoints, func(e string) bool { return slices.Contains(endpoints, e) })
	})
}

// mayBelongTo reports whether the target may be a region of a login. An unknown endpoint may be that of a new node,
// unless this host has a node of another region.
func (t *Target) mayBelongTo(s *signin.Settings) bool {
	switch {
	case listsEndpoint(s, t.Endpoints):
		return true
	case t.IsDev(): // all dev instances have the same ids
		return false
	case t.ID() != "":
		return s.HasRegion(t.ID())
	}
	h, _ := loadHostNode() // a person need not be able to read a node's files
	return h == nil || s.HasRegion(h.Region.ID)
}
