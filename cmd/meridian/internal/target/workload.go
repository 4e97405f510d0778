package target

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/signin"
)

// selectsWorkload reports whether the environment names a token file, and nothing asks for a profile by name. An access
// key in the flags or the environment still takes precedence.
func (f *ClientFlags) selectsWorkload() bool {
	return Getenv(protocol.EnvTokenFile) != "" && !f.namesProfile()
}

func (f *ClientFlags) namesProfile() bool {
	return cmp.Or(f.profile, f.profileFile, firstEnv(profileVariables...)) != ""
}

// useWorkloadFromEnv makes the target exchange the token that the environment names for its sessions.
func (t *Target) useWorkloadFromEnv() error {
	w, err := client.WorkloadFromEnv(Getenv)
	if err != nil {
		return clierr.UsageError("%w", err)
	}
	if _, err := os.Stat(w.TokenFile); err != nil {
		return clierr.UsageError("%s: %w", protocol.EnvTokenFile, err)
	}
	if dir := Getenv(signin.DirVariable); dir != "" {
		w.Cache = signin.NewWorkloadCache(signin.Dir(dir), *w, t.Endpoints, warnOnStderr)
	}
	t.useAccessKey("", nil, "the file "+w.TokenFile)
	t.Workload = w
	return nil
}

// DefaultTokenFile is where a pod mounts its token. A CI job replaces the path with its own.
const DefaultTokenFile = "/var/run/secrets/meridian/token"

// caPathVariables tell other programs the path of a CA file.
var caPathVariables = []string{"NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE", "ALIBABA_CLOUD_CA_BUNDLE", "AWS_CA_BUNDLE"}

// Workload holds the settings with which a program exchanges its token for sessions of a user.
type Workload struct {
	User, Issuer, TokenFile string
	// KeepsAccessKey leaves an access key of earlier settings in place, although it takes precedence over the token.
	KeepsAccessKey bool
}

// Environ is like the function Environ for a workload. The variables contain no secret.
func (w Workload) Environ(r *ReadyRegion) []string {
	environ := append([]string{
		protocol.EnvRoleARN + "=" + protocol.RoleARN(r.Account, w.User),
		protocol.EnvProviderARN + "=" + protocol.ProviderARN(r.Account, w.Issuer),
		protocol.EnvTokenFile + "=" + w.TokenFile,
	}, w.withoutLocalCAPaths(regionEnviron(r))...)
	if !w.KeepsAccessKey {
		environ = withCleared(environ, accessKeyVariables)
	}
	return withCleared(environ, targetVariables, sessionVariables)
}

// AWSEnviron is like the function AWSEnviron for a workload. The variables contain no secret.
func (w Workload) AWSEnviron(r *ReadyRegion) []string {
	environ := append([]string{
		"AWS_ROLE_ARN=" + protocol.AWSRoleARN(r.Account, w.User),
		"AWS_WEB_IDENTITY_TOKEN_FILE=" + w.TokenFile,
	}, w.withoutLocalCAPaths(awsRegionEnviron(r))...)
	if !w.KeepsAccessKey {
		environ = withCleared(environ, awsAccessKeyVariables)
	}
	return withCleared(environ, targetVariables, awsSessionVariables)
}

// withoutLocalCAPaths removes the paths of this host's CA files from the settings of a pod or a CI job. The files do
// not exist there, and a missing SSL_CERT_FILE breaks TLS in programs such as curl. A workload with its own token file
// may run on this host, and so keeps the paths.
func (w Workload) withoutLocalCAPaths(environ []string) []string {
	if w.TokenFile != DefaultTokenFile {
		return environ
	}
	return slices.DeleteFunc(environ, func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return slices.Contains(caPathVariables, name)
	})
}
