package target

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/signin"
)

// This file rejects or announces a target for which the user may have meant another deployment.

// devBesides returns the running dev instance, unless the login is to that instance. It returns nil if there is none.
func devBesides(l *signin.Login) *ReadyFile {
	dev, err := ReadDevFile()
	isLoggedIn := func(r ReadyRegion) bool { return listsEndpoint(&l.Settings, r.Endpoints) }
	if err != nil || slices.ContainsFunc(dev.Regions, isLoggedIn) {
		return nil
	}
	return dev
}

// checkAgainstDev fails if a region id could mean both a login and the dev instance.
func checkAgainstDev(l *signin.Login, region string) error {
	if devBesides(l).lists(region) {
		return clierr.UsageError("both a login and the dev instance have a region %s: set %s, or run: "+
			`eval "$(meridian dev env)"`, region, LoginVariable)
	}
	return nil
}

// WarnIfLeavingDev announces a call that leaves the dev instance under which the command runs.
func (t *Target) WarnIfLeavingDev(warn func(error)) {
	if Getenv(DevFileVariable) == "" {
		return
	}
	var matched Target
	matched.Endpoints = t.Endpoints[:min(len(t.Endpoints), 1)]
	dev, err := ReadDevFile()
	if err != nil { // no instance is running
		return
	}
	matched.matchRegion(dev)
	if matched.Known == nil {
		warn(fmt.Errorf("calling %s from %s, not the dev instance", t.Endpoints[0], t.EndpointSource))
	}
}

// WarnOfDefault announces a target that nothing has named, if a login or a logout in another terminal has decided it.
func (t *Target) WarnOfDefault(warn func(error)) {
	if t.Named != "" || firstEnv(LoginVariable, DevFileVariable) != "" {
		return
	}
	const advice = "choose with --region or " + RegionVariable
	all, _ := LoginDir().ReadLogins() // the search for the target has reported an error
	switch l := t.locatedBy; {
	case l != nil && len(withRegion(all, t.Region)) > 1:
		warn(fmt.Errorf("calling the %s of login %s; choose with %s", t.Region, l.Name, LoginVariable))
	case l != nil && devBesides(l) != nil:
		warn(fmt.Errorf("calling %s through your login, not the dev instance; %s", t.Region, advice))
	case l != nil && len(all) > 1:
		warn(fmt.Errorf("calling %s, which is your latest login; %s", t.Region, advice))
	case t.EndpointSource == sourceDev && len(all) > 0 && devBesides(all[0]) != nil:
		warn(fmt.Errorf("calling the dev instance, because you are logged out of %s; %s", all[0].Name, advice))
	}
}

// userKeyPrefix starts the id of a Meridian user's access key, and of none that AWS issues.
const userKeyPrefix = "MRDU"

// WarnOfOverridden announces that a variable names an identity, but that another source has replaced it.
func (t *Target) WarnOfOverridden(warn func(error)) {
	warnOf := func(ignored string) {
		warn(fmt.Errorf("ignoring %s: calling %s with the credentials from %s",
			ignored, cmp.Or(t.ID(), t.Named, t.Endpoints[0]), t.KeySource))
	}
	if login := Getenv(LoginVariable); login != "" && t.locatedBy == nil && t.LoginName != login {
		warnOf(LoginVariable)
	}
	if profile := firstEnv(profileVariables...); profile != "" && t.KeySource != "profile "+profile && !t.isKeyNamed {
		warnOf("the profile " + profile + " of the environment")
	}
	if id := Getenv("AWS_ACCESS_KEY_ID"); strings.HasPrefix(id, userKeyPrefix) && id != t.AccessKeyID && t.Login != nil {
		warnOf("AWS_ACCESS_KEY_ID")
	}
}

// VariableBesides returns the variable with which the terminal has selected another deployment than a login's, or "".
func VariableBesides(l *signin.Login) string {
	if Getenv("MERIDIAN_ENDPOINT") != "" && loginAtEndpointVariable([]*signin.Login{l}) == nil {
		return "MERIDIAN_ENDPOINT"
	}
	h, _ := loadHostNode() // a person need not be able to read a node's files
	if Getenv(DirVariable) != "" && h != nil && !l.Settings.HasRegion(h.Region.ID) {
		return DirVariable
	}
	return ""
}
