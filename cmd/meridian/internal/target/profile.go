package target

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// cliProfile holds the fields that Meridian uses from a profile of Alibaba Cloud's CLI (aliyun-cli, config/profile.go).
type cliProfile struct {
	Name            string `json:"name"`
	Mode            string `json:"mode"`
	AccessKeyID     string `json:"access_key_id"`
	AccessKeySecret string `json:"access_key_secret"`
}

// profileVariables lists the environment variables that name a profile, in order of precedence.
var profileVariables = []string{"ALIBABA_CLOUD_PROFILE", "ALIBABACLOUD_PROFILE"}

// selectsProfile reports whether a profile is named, and no access key in the environment takes precedence.
func (f *ClientFlags) selectsProfile() bool {
	return f.profile != "" || f.namesProfile() && firstEnv(idVariables...) == ""
}

// useProfile signs with the result of readProfile, or returns ErrNoAccessKey.
func (f *ClientFlags) useProfile(t *Target) error {
	p, err := f.readProfile()
	if p == nil {
		return cmp.Or(err, ErrNoAccessKey)
	}
	t.useAccessKey(p.AccessKeyID, crypto.Secret(p.AccessKeySecret), "profile "+p.Name)
	t.isKeyNamed = f.hasKeyFlags()
	return nil
}

// readProfile returns the profile that the flags or the environment name, or fails. If they name none, it returns the
// file's current profile, or nil if there is no file or ALIBABA_CLOUD_IGNORE_PROFILE is true.
func (f *ClientFlags) readProfile() (*cliProfile, error) {
	explicit := f.namesProfile()
	if !f.hasKeyFlags() && strings.EqualFold(Getenv("ALIBABA_CLOUD_IGNORE_PROFILE"), "true") {
		if explicit {
			return nil, clierr.UsageError("both ALIBABA_CLOUD_PROFILE and ALIBABA_CLOUD_IGNORE_PROFILE are set; unset one")
		}
		return nil, nil
	}
	path := f.profileFile
	if path == "" {
		home, err := os.UserHomeDir()
		if err != nil && explicit {
			return nil, clierr.UsageError("profile: %w; name its file with --config", err)
		}
		if err != nil {
			return nil, nil // no home directory, so no default file
		}
		path = filepath.Join(home, ".aliyun", "config.json")
	}
	text, err := textfile.ReadFileIndented(path, bounded.MaxConfigBytes)
	if errors.Is(err, fs.ErrNotExist) && !explicit {
		return nil, nil
	}
	if err != nil {
		return nil, clierr.UsageError("profile: %w", err)
	}
	name := f.profile
	if name == "" {
		name = firstEnv(profileVariables...)
	}
	return parseProfiles(text, path, name)
}

// parseProfiles returns the named profile of a profile file, or its current profile if name is empty. It fails unless
// that profile exists and holds an access key.
func parseProfiles(text []byte, path, name string) (*cliProfile, error) {
	var file struct {
		Current  string       `json:"current"`
		Profiles []cliProfile `json:"profiles"`
	}
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, clierr.UsageError("%s: not a profile file of the official CLI: %v", path, jsonProblem(err))
	}
	if name == "" {
		name = file.Current
	}
	var names []string
	for _, p := range file.Profiles {
		names = append(names, p.Name)
		if p.Name != name {
			continue
		}
		switch {
		case p.Mode != "AK" && p.Mode != "":
			return nil, clierr.UsageError(
				"%s: profile %s has mode %s, but only access keys (mode AK) are supported", path, name, p.Mode)
		case p.AccessKeyID == "" || p.AccessKeySecret == "":
			return nil, clierr.UsageError("%s: profile %s has no access key", path, name)
		}
		return &p, nil
	}
	return nil, clierr.UsageError(
		"%s: there is no profile %q; available profiles: %s", path, name, strings.Join(names, ", "))
}

// jsonProblem describes a JSON error without quoting the input, which may contain a secret.
func jsonProblem(err error) string {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return fmt.Sprintf("invalid JSON at byte %d", syntax.Offset)
	case errors.As(err, &kind):
		return fmt.Sprintf("%s is not a %s", kind.Field, kind.Type)
	}
	return "invalid JSON"
}
