package target

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/prompt"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// findCredentials sets the target's CA and access key, and may read the secret from in. If the target is this host's
// node and neither the flags nor the environment select a key, it uses a login to its region, or else the node's
// root access key, even if a profile
// exists, and trusts only the node's CA. Other endpoints without a key get the same only if all use TLS, no other CA is
// set, and the target is not a region from a file. The error is ErrNoAccessKey if no source has a key.
func (f *ClientFlags) findCredentials(t *Target, in io.Reader) error {
	if err := t.readCA(); err != nil {
		return err
	}
	if t.IsHostNode() && !f.hasExplicitKey() {
		if isUsed, err := f.useLoginSession(t); isUsed || err != nil {
			return err
		}
		return t.useHostCredentials(t.host)
	}
	err := f.findAccessKey(t, in)
	switch {
	case t.Known != nil:
	case errors.Is(err, ErrNoAccessKey):
		return t.fallBackToHostKey()
	case len(t.CA) == 0:
		t.fallBackToHostCA()
	}
	return err
}

// hasExplicitKey reports whether the flags or the environment select an access key. A profile file that merely exists does
// not count, because it is probably meant for another service. Nor does a token, which a node's pod may have for its cloud.
func (f *ClientFlags) hasExplicitKey() bool {
	return f.hasKeyFlags() || cmp.Or(firstEnv(idVariables...), firstEnv(profileVariables...)) != ""
}

func (f *ClientFlags) hasKeyFlags() bool {
	return cmp.Or(f.accessKeyID, f.secretFile, f.profile, f.profileFile) != ""
}

// ErrNoAccessKey means that no access key was found. The caller adds advice on how to provide one.
var ErrNoAccessKey = errors.New("no access key")

// idVariables lists the environment variables for an access key id, in order of precedence.
var idVariables = []string{"ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABACLOUD_ACCESS_KEY_ID", "ALICLOUD_ACCESS_KEY_ID"}

// secretVariables lists the environment variables for an access key secret, in order of precedence.
var secretVariables = []string{
	"ALIBABA_CLOUD_ACCESS_KEY_SECRET", "ALIBABACLOUD_ACCESS_KEY_SECRET", "ALICLOUD_ACCESS_KEY_SECRET",
}

// IsSecretVariable reports whether name is an environment variable for an access key secret.
func IsSecretVariable(name string) bool { return slices.Contains(secretVariables, name) }

// The values of Target.KeySource that change what a command does or advises.
const (
	KeySourceFlags    = "the flags"
	KeySourceEnv      = "the environment"
	KeySourceLogin    = "meridian login"
	KeySourceProvider = "the identity provider"
)

// useAccessKey replaces the target's credentials with an access key. source says in messages where that came from.
func (t *Target) useAccessKey(id string, secret crypto.Secret, source string) {
	t.AccessKeyID = id
	t.Secret = secret
	t.Workload = nil
	t.Session = nil
	t.Login = nil
	t.LoginName = ""
	t.KeySource = source
	t.isKeyNamed = false
	t.hostCaller = hostCaller{}
}

// findAccessKey sets the target's credentials from the first source that has any: the flags, the key that the target
// already has from a regions file, an access key in the environment, a workload's token, a login, the profile, or the
// dev instance. It returns ErrNoAccessKey if none does.
func (f *ClientFlags) findAccessKey(t *Target, in io.Reader) error {
	envID := firstEnv(idVariables...)
	envSecret := firstEnv(secretVariables...)
	switch {
	case f.accessKeyID != "" || f.secretFile != "":
		id := cmp.Or(f.accessKeyID, envID)
		if id == "" {
			return clierr.UsageError("--access-key-secret-file needs --access-key-id")
		}
		secret, err := f.readSecret(id == envID, envSecret, in)
		t.useAccessKey(id, secret, KeySourceFlags)
		t.isKeyNamed = true
		return err
	case f.profile != "", t.IsDev() && f.selectsProfile():
		return f.useProfile(t)
	case t.AccessKeyID != "":
		return nil
	case envID != "":
		if envSecret == "" {
			return clierr.UsageError("ALIBABA_CLOUD_ACCESS_KEY_ID is set, but ALIBABA_CLOUD_ACCESS_KEY_SECRET is not")
		}
		return t.useKeyFromEnv(envID, crypto.Secret(envSecret))
	case f.selectsWorkload():
		return t.useWorkloadFromEnv()
	}
	if isUsed, err := f.useLoginSession(t); isUsed || err != nil {
		return err
	}
	if err := f.useProfile(t); !errors.Is(err, ErrNoAccessKey) {
		return err
	}
	if t.Known != nil && t.Known.AccessKeyID != "" {
		t.useAccessKey(t.Known.AccessKeyID, crypto.Secret(t.Known.AccessKeySecret), sourceDev)
		return nil
	}
	return ErrNoAccessKey
}

// useKeyFromEnv signs with the access key of the environment. That of a session needs its token too.
func (t *Target) useKeyFromEnv(id string, secret crypto.Secret) error {
	if !strings.HasPrefix(id, protocol.SessionKeyPrefix) {
		t.useAccessKey(id, secret, KeySourceEnv)
		return nil
	}
	s := client.Session{AccessKeyID: id, Secret: secret, Token: Getenv(protocol.EnvSecurityToken)}
	if s.Token == "" {
		return clierr.UsageError("the access key in the environment is a session's, but %s is not set", protocol.EnvSecurityToken)
	}
	t.useAccessKey("", nil, KeySourceEnv)
	t.Session = func() (client.Session, error) { return s, nil }
	return nil
}

// maxSecretBytes limits the length of a secret that is read from a file.
const maxSecretBytes = 4096

// readSecret returns the secret of an access key that the flags name. It reads --access-key-secret-file, or uses the
// environment's secret if the environment has the same access key id, or prompts on the terminal.
func (f *ClientFlags) readSecret(sameAsEnv bool, envSecret string, in io.Reader) (crypto.Secret, error) {
	switch {
	case f.secretFile == "-":
		return ReadSecretFrom(in, "stdin")
	case f.secretFile != "":
		file, err := os.Open(f.secretFile)
		if err != nil {
			return nil, clierr.UsageError("--access-key-secret-file: %w", err)
		}
		defer file.Close()
		return ReadSecretFrom(file, f.secretFile)
	case sameAsEnv && envSecret != "":
		return crypto.Secret(envSecret), nil
	}
	if cliout.IsTerminal(in) {
		secret, err := prompt.Secret(in, os.Stderr, "Secret of access key "+f.accessKeyID+": ")
		if err == nil && len(secret) == 0 {
			err = clierr.UsageError("no secret was entered")
		}
		return secret, err
	}
	return nil, clierr.UsageError("no secret for access key %s: pass --access-key-secret-file FILE (- for stdin), or "+
		"set ALIBABA_CLOUD_ACCESS_KEY_SECRET with the same ALIBABA_CLOUD_ACCESS_KEY_ID", f.accessKeyID)
}

// ReadSecretFrom reads a secret that is a single non-empty line. name identifies r in errors.
func ReadSecretFrom(r io.Reader, name string) (crypto.Secret, error) {
	r, stop := prompt.Interruptible(r)
	defer stop()
	secret, err := textfile.ReadSecret(r, name, maxSecretBytes)
	switch {
	case errors.Is(err, bounded.ErrTooLong):
		return nil, clierr.UsageError("%w: expected one line with the secret", err)
	case err == nil && len(secret) == 0:
		return nil, clierr.UsageError("%s: expected one line with the secret", name)
	}
	return secret, err
}
