package cli

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/signin"
)

// LoginDir returns the directory of this user's login, or "" if the user has no home. It is a cache, so that backups
// and repositories of settings leave the session out.
func LoginDir() signin.Dir {
	if dir := Getenv(signin.DirVariable); dir != "" {
		return signin.Dir(dir)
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
		r.CA = joinCAs(r.CA, region.CA)
		if region.ID == id {
			r.Endpoints = region.Endpoints
		} else {
			r.Partner = &PartnerRegion{ID: region.ID, Endpoints: region.Endpoints}
		}
	}
	return r
}

func (t *Target) useSettings(s *signin.Settings, region string) {
	r := LoginRegion(s, region)
	t.Region = r.ID
	t.Endpoints = r.Endpoints
	t.Partner = r.Partner
	t.caText = []byte(r.CA)
	t.CA = t.caText
}

// useLoginRegion makes the region of the login the target of a command without an endpoint. It does nothing if the
// flags or the environment select another region.
func (f *ClientFlags) useLoginRegion(t *Target) (isUsed bool, _ error) {
	if Getenv(DevFileVariable) != "" {
		return false, nil
	}
	l, err := LoginDir().ReadLogin()
	if err != nil && (f.hasKeyFlags() || CredentialsVariable() != "") {
		return false, nil
	}
	if !l.IsActive() {
		return false, err
	}
	region := cmp.Or(f.Region, l.Region)
	if !l.Settings.HasRegion(region) || namesOtherNode(&l.Settings) {
		return false, nil
	}
	t.useSettings(&l.Settings, region)
	return true, nil
}

// namesOtherNode reports whether the environment selects a node that may belong to another region than the settings.
func namesOtherNode(s *signin.Settings) bool {
	if Getenv(DirVariable) == "" && !config.DefinesNode(os.Environ()) {
		return false
	}
	h, err := loadHostNode()
	return err != nil || h != nil && !s.HasRegion(h.Region.ID)
}

// useLoginSession signs with the session of the login, unless the target is known to be another region. A session that
// has ended still counts, because the command would otherwise run as root on a node's host.
func (f *ClientFlags) useLoginSession(t *Target) (isUsed bool, _ error) {
	if f.namesProfile() {
		return false, nil
	}
	l, err := LoginDir().ReadLogin()
	if !l.IsActive() {
		return false, err
	}
	region := t.Region
	if t.Known != nil {
		region = t.Known.ID
	}
	if region != "" && !l.Settings.HasRegion(region) {
		return false, nil
	}
	t.useAccessKey("", nil, keySourceLogin)
	t.Session = LoginDir().Follow(l)
	t.LoginUser = l.Settings.User
	t.CA = []byte(joinCAs(string(t.CA), LoginRegion(&l.Settings, l.Region).CA))
	return true, nil
}

// SignedIn is the result of exchanging a person's token.
type SignedIn struct {
	client.Session
	Caller kms.Identity
	Region string // the one that has responded
}

// ExchangeLoginToken exchanges a person's token in a region of the settings, or in its partner if that is unreachable.
func ExchangeLoginToken(ctx context.Context, p *cliout.Printer, s *signin.Settings, region, token string) (*SignedIn, error) {
	t := &Target{KeySource: keySourceProvider}
	t.useSettings(s, region)
	t.Workload = s.Workload(token)
	open := (&Session{Printer: p}).WithTarget
	if t.Partner != nil {
		open = (&Session{Printer: p}).withPair
	}
	session, err := open(t)
	if err != nil {
		return nil, err
	}
	defer session.Client.Close()
	caller, info, err := session.CallerIdentity(ctx)
	if err != nil {
		return nil, err
	}
	if s.HasRegion(info.Region) {
		region = info.Region
	}
	result := &SignedIn{Caller: caller, Region: region}
	result.Session, err = session.Conn.CurrentSession(ctx)
	return result, session.ConvertError(err, info.Node)
}
