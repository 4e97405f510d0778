package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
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
	if region != "" && Getenv(LoginVariable) == "" {
		all = slices.DeleteFunc(all, isLoggedOut)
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

// PickLogin is like SelectLogin for a list of logins, and can also return one that is logged out.
func PickLogin(all []*signin.Login, region string) (*signin.Login, error) {
	if name := Getenv(LoginVariable); name != "" {
		if l := signin.FindLogin(all, name); l != nil {
			return l, nil
		}
		return nil, clierr.UsageError("%s: there is no login %q; available logins: %s",
			LoginVariable, name, LoginNames(all))
	}
	if region == "" && len(all) > 0 {
		return all[0], nil
	}
	found := slices.DeleteFunc(slices.Clone(all), func(l *signin.Login) bool { return !l.Settings.HasRegion(region) })
	if slices.ContainsFunc(found, (*signin.Login).IsActive) {
		found = slices.DeleteFunc(found, isLoggedOut)
	}
	switch len(found) {
	case 0:
		return nil, nil
	case 1:
		return found[0], nil
	}
	return nil, clierr.UsageError("several of your logins have a region %q: set %s to one of %s",
		region, LoginVariable, LoginNames(found))
}

// LoginNames lists the values of LoginVariable that select the logins.
func LoginNames(logins []*signin.Login) string {
	var names []string
	for _, l := range logins {
		names = append(names, l.Name)
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}
