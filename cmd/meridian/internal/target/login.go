package target

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/signin"
)

// LoginDir returns the directory of this user's login, or "" if the user has no home. It is a cache, so that backups
// and repositories of settings leave the session out.
func LoginDir() signin.Dir {
	if dir := Getenv(signin.DirVariable); dir != "" {
		absolute, _ := filepath.Abs(dir) // without a working directory, the first use of the path fails
		return signin.Dir(cmp.Or(absolute, dir))
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return signin.Dir(filepath.Join(cache, "meridian"))
}

// CredentialsVariable returns the name of a variable whose credentials take precedence over a login, or "".
func CredentialsVariable() string {
	for _, name := range slices.Concat(idVariables, profileVariables, []string{protocol.EnvTokenFile}) {
		if Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// LoginRegion returns the region of the settings that has an id, with its partner. Its CA includes the partner's.
func LoginRegion(s *signin.Settings, id string) *ReadyRegion {
	r := &ReadyRegion{ID: id, Account: s.Account, HostName: s.HostName}
	for _, region := range s.Regions {
		r.CA = JoinCAs(r.CA, region.CA)
		if region.ID == id {
			r.Endpoints = region.Endpoints
		} else {
			r.Partner = &PartnerRegion{ID: region.ID, Endpoints: region.Endpoints}
		}
	}
	return r
}

func (t *Target) UseSettings(s *signin.Settings, region string) {
	r := LoginRegion(s, region)
	t.Region = r.ID
	t.Endpoints = r.Endpoints
	t.Partner = r.Partner
	t.caText = []byte(r.CA)
	t.CA = t.caText
}

// ErrLoginLacksRegion returns the error for a region that the settings of a login do not describe.
func ErrLoginLacksRegion(s *signin.Settings, id string) error {
	var ids []string
	for _, r := range s.Regions {
		ids = append(ids, r.ID)
	}
	return clierr.Fail(clierr.ExitNotFound, fmt.Errorf("the login has no region %q, only %s", id, strings.Join(ids, " and ")))
}
