package target

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/signin"
)

const (
	// RegionVariable holds the default of --region.
	RegionVariable = "MERIDIAN_REGION"
	// LoginVariable holds the name of the login that commands use.
	LoginVariable = "MERIDIAN_LOGIN"
)

// Logins returns the logins that are not logged out, the latest first.
func Logins() ([]*signin.Login, error) {
	all, err := LoginDir().ReadLogins()
	return slices.DeleteFunc(all, isLoggedOut), err
}

func isLoggedOut(l *signin.Login) bool { return !l.IsActive() }

// SelectLogin returns the login that LoginVariable names, even if that lacks the region. Without the variable, it
// returns the only login that has the region, or the default login if region is empty, or nil if there is none. After a
// logout from the default login, there is no default.
func SelectLogin(region string) (*signin.Login, error) {
	all, err := LoginDir().ReadLogins()
	if err != nil {
		return nil, err
	}
	if region != "" && Getenv(LoginVariable) == "" && !hasActive(withRegion(all, region)) {
		return nil, nil
	}
	l, err := PickLogin(all, region)
	switch {
	case err != nil, l.IsActive():
		return l, err
	case Getenv(LoginVariable) != "":
		return nil, clierr.Fail(clierr.ExitDenied,
			fmt.Errorf("you are not logged in to %s, which %s names: run meridian login", l.Name, LoginVariable))
	}
	return nil, nil
}

// PickLogin is like SelectLogin for a list of logins, and can also return one that is logged out. Such a login
// still makes its region id ambiguous, so that a logout never turns a command to another deployment.
func PickLogin(all []*signin.Login, region string) (*signin.Login, error) {
	if name := Getenv(LoginVariable); name != "" {
		if l := signin.FindLogin(all, name); l != nil {
			return l, nil
		}
		return nil, clierr.UsageError("%s: there is no login %q; available logins: %s",
			LoginVariable, name, LoginNames(all))
	}
	if l := loginAtEndpointVariable(all); l != nil && (region == "" || l.Settings.HasRegion(region)) {
		return l, nil
	}
	if region == "" && len(all) > 0 {
		return all[0], nil
	}
	found := withRegion(all, region)
	switch len(found) {
	case 0:
		return nil, nil
	case 1:
		return found[0], nil
	}
	return nil, clierr.UsageError("several of your logins have a region %q: set %s to one of %s. "+
		"If one no longer exists, select it and run meridian logout --forget",
		region, LoginVariable, LoginNames(found))
}

func withRegion(all []*signin.Login, region string) []*signin.Login {
	return slices.DeleteFunc(slices.Clone(all), func(l *signin.Login) bool { return !l.Settings.HasRegion(region) })
}

func hasActive(all []*signin.Login) bool { return slices.ContainsFunc(all, (*signin.Login).IsActive) }

// loginAtEndpointVariable returns the login to the deployment whose settings the terminal has loaded, or nil.
func loginAtEndpointVariable(all []*signin.Login) *signin.Login {
	return loginAt(all, config.SplitList(Getenv("MERIDIAN_ENDPOINT")))
}

// loginAt returns the first login that lists one of the endpoints, or nil.
func loginAt(all []*signin.Login, endpoints []string) *signin.Login {
	for _, l := range all {
		if listsEndpoint(&l.Settings, endpoints) {
			return l
		}
	}
	return nil
}

// LoginNames lists the values of LoginVariable that select the logins.
func LoginNames(logins []*signin.Login) string {
	var names []string
	for _, l := range logins {
		names = append(names, l.Name)
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}
