package cli

import "meridian/cmd/meridian/internal/signin"

const (
	// RegionVariable holds the default of --region.
	RegionVariable = "MERIDIAN_REGION"
	// LoginVariable holds the name of the login that commands use.
	LoginVariable = "MERIDIAN_LOGIN"
)

// Logins returns the logins that are not logged out, the latest first.
func Logins() ([]*signin.Login, error) {
	l, err := LoginDir().ReadLogin()
	if !l.IsActive() {
		return nil, err
	}
	return []*signin.Login{l}, nil
}

// SelectLogin returns the login that has a region, or the default login if region is empty. It returns nil if there is
// none.
func SelectLogin(region string) (*signin.Login, error) {
	l, err := LoginDir().ReadLogin()
	if !l.IsActive() || region != "" && !l.Settings.HasRegion(region) {
		return nil, err
	}
	return l, nil
}
