package target

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// ReadRegionsFile reads the file that --regions names. It is YAML or JSON, and a ready file is valid. Relative paths in
// it are relative to its directory, and a secret given as file://PATH or env://NAME is read at once. The error covers
// up to config.MaxProblems invalid regions. Unknown fields get a warning on stderr.
func ReadRegionsFile(path string) (*ReadyFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadRegions(file, path)
}

// ReadRegions is like ReadRegionsFile for a stream. path is used in errors and for relative paths.
func ReadRegions(in io.Reader, path string) (*ReadyFile, error) {
	text, err := textfile.ReadIndented(in, path, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	errNoRegions := fmt.Errorf("%s: the file lists no regions", path)
	if config.IsLargeWithoutField(text, "regions") {
		return nil, errNoRegions
	}
	var file ReadyFile
	warn := func(err error) { warnOnStderr(fmt.Errorf("%s: %w", path, err)) }
	if err := config.ParseYAMLFields(text, &file, warn); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(file.Regions) == 0 {
		return nil, errNoRegions
	}
	var problems []error
	for i := range file.Regions {
		if len(problems) == config.MaxProblems {
			problems = append(problems, fmt.Errorf("%s: too many errors; the other regions were not checked", path))
			break
		}
		r := &file.Regions[i]
		if err := r.validateAndResolve(filepath.Dir(path)); err != nil {
			problems = append(problems, fmt.Errorf("%s: region %d (%.64s): %w", path, i+1, r.ID, err))
		}
	}
	return &ReadyFile{Regions: file.Regions}, errors.Join(problems...)
}

// validateAndResolve checks a region from a file in dir, resolves the path of its CA file, and reads its secret if that
// is a reference.
func (r *ReadyRegion) validateAndResolve(dir string) (err error) {
	switch {
	case r.ID == "":
		return errors.New("id is missing")
	case len(r.Endpoints) == 0 && len(r.HTTPEndpoints) == 0:
		return errors.New("endpoints are missing")
	case (r.AccessKeyID == "") != (r.AccessKeySecret == ""):
		return errors.New("access_key_id and access_key_secret must be set together")
	}
	if err := r.Partner.validate(r.ID); err != nil {
		return err
	}
	if r.CAFile != "" && !filepath.IsAbs(r.CAFile) {
		r.CAFile = filepath.Join(dir, r.CAFile)
	}
	r.AccessKeySecret, err = resolveSecretRef(r.AccessKeySecret, dir)
	return err
}

// resolveSecretRef returns the secret that file://PATH or env://NAME refers to. Any other text is itself the secret.
func resolveSecretRef(text, dir string) (string, error) {
	ref := config.SecretRef(text).Resolve(dir)
	if name, ok := ref.Variable(); ok {
		value := firstEnv(name)
		if value == "" {
			return "", fmt.Errorf("access_key_secret: the environment variable %s is not set", name)
		}
		return value, nil
	}
	path, ok := ref.File()
	if !ok {
		return text, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	secret, err := ReadSecretFrom(file, path)
	return string(secret), err
}
