package migrate

import (
	"os"
	"slices"
	"strings"

	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/target"
	"meridian/crypto"
)

// alwaysPassed lists the environment variables that almost every program needs.
var alwaysPassed = []string{"PATH", "HOME", "LANG"}

// environment returns the program's environment. With --exec-env that is the named variables, which must be set and may
// hold secrets, plus alwaysPassed. Otherwise it is all variables that hold no secret, and withheld names the others.
// The program never needs the credentials of the source or the destination. It may need those of its own store, so
// variables such as PGPASSWORD are passed.
func (f *execFlags) environment(all []string, sides *regionFlags) (env, withheld []string, err error) {
	for _, name := range f.pass {
		if _, set := os.LookupEnv(name); !set {
			return nil, nil, clierr.UsageError("--exec-env: environment variable %s is not set", name)
		}
	}
	env = []string{} // not nil, which would inherit the whole environment
	for _, variable := range all {
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case f.pass != nil && !slices.Contains(f.pass, name) && !slices.Contains(alwaysPassed, name):
		case f.pass == nil && sides.holdsSecret(name, value):
			withheld = append(withheld, name)
		default:
			env = append(env, variable)
		}
	}
	return env, withheld, nil
}

// holdsSecret reports whether a variable holds an access key's secret or an external source's credentials, going by
// its name or by a value that this command uses. A database URL also counts if it has a password or cannot be parsed.
func (f *regionFlags) holdsSecret(name, value string) bool {
	if f.isCredential != nil && f.isCredential(name, value) {
		return true
	}
	value = strings.TrimRight(value, "\r\n")
	equalsValue := func(s crypto.Secret) bool { return value == string(s) && value != "" }
	if target.IsSecretVariable(name) || slices.ContainsFunc(f.secrets, equalsValue) {
		return true
	}
	return table.IsURL(value) && table.HasPassword(value)
}
