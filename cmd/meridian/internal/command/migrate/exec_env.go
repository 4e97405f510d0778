package migrate

import (
	"os"
	"slices"
	"strings"

	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
)

// alwaysPassed are the variables without which few programs work.
var alwaysPassed = []string{"PATH", "HOME", "LANG"}

// environment is what the program gets of the variables of this process: those that were named, or all but the ones that
// hold a secret, whose names are returned as well. A program that moves rows needs none of Meridian's.
func (f *execFlag) environment(all []string, secrets []crypto.Secret) (env, withheld []string, err error) {
	for _, name := range f.pass {
		if _, set := os.LookupEnv(name); !set {
			return nil, nil, cli.UsageError("--exec-env: the environment has no %s", name)
		}
	}
	env = []string{} // none is not those of this process
	for _, variable := range all {
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case f.pass != nil && !slices.Contains(f.pass, name) && !slices.Contains(alwaysPassed, name):
		case f.pass == nil && holdsSecret(name, value, secrets):
			withheld = append(withheld, name)
		default:
			env = append(env, variable)
		}
	}
	return env, withheld, nil
}

// holdsSecret says whether a variable has the secret of an access key, by its name or because this command uses it, or the
// URL of a database with its password, as --db takes it.
func holdsSecret(name, value string, secrets []crypto.Secret) bool {
	value = strings.TrimRight(value, "\r\n")
	if cli.NamesSecret(name) || slices.ContainsFunc(secrets, func(s crypto.Secret) bool { return value == string(s) && value != "" }) {
		return true
	}
	return table.IsURL(value) && table.HasPassword(value)
}
