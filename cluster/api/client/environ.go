package client

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// ConfigFromEnv returns the configuration in the environment variables that "meridian user create" prints:
//
//   - MERIDIAN_ENDPOINT, which is required;
//   - ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET, or else the variables of [WorkloadFromEnv];
//   - ALIBABA_CLOUD_SECURITY_TOKEN, if that access key is a session's;
//   - MERIDIAN_CA, with PEM certificates in Base64, and MERIDIAN_CA_FILE;
//   - MERIDIAN_PAIR and MERIDIAN_PARTNER_ENDPOINT, with which the client fails over to a paired region.
//
// Its error lists every mistake.
func ConfigFromEnv() (Config, error) {
	var problems []error
	required := func(name string) string {
		value := getenv(name)
		if value == "" {
			problems = append(problems, fmt.Errorf("client: %s is not set", name))
		}
		return value
	}
	const envID, envSecret = "ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABA_CLOUD_ACCESS_KEY_SECRET"
	cfg := Config{Endpoints: protocol.SplitEnvList(required("MERIDIAN_ENDPOINT"))}
	var err error
	if getenv(envID) == "" && getenv(envSecret) == "" {
		cfg.Workload, err = WorkloadFromEnv(getenv)
		problems = append(problems, err)
	}
	if cfg.Workload == nil && err == nil {
		cfg.AccessKeyID = required(envID)
		cfg.Secret = crypto.Secret(required(envSecret))
	}
	if strings.HasPrefix(cfg.AccessKeyID, protocol.SessionKeyPrefix) {
		s := Session{AccessKeyID: cfg.AccessKeyID, Secret: cfg.Secret, Token: required(protocol.EnvSecurityToken)}
		cfg.Session = func() (Session, error) { return s, nil }
		cfg.AccessKeyID = ""
		cfg.Secret = nil
	}
	cfg.CA, err = caFromEnv()
	problems = append(problems, err)
	pair, err := protocol.ReadPairEnv(getenv, cfg.Endpoints)
	if err != nil {
		problems = append(problems, fmt.Errorf("client: %w", err))
	}
	cfg.Region = pair.Region
	cfg.PartnerEndpoints = pair.PartnerEndpoints
	if err := errors.Join(problems...); err != nil {
		return Config{}, err
	}
	return cfg, nil
}

// caFromEnv returns the certificates of MERIDIAN_CA and MERIDIAN_CA_FILE.
func caFromEnv() ([]byte, error) {
	ca, err := base64.StdEncoding.DecodeString(getenv("MERIDIAN_CA"))
	if err != nil {
		return nil, errors.New("client: MERIDIAN_CA: expected PEM certificates in Base64")
	}
	path := getenv("MERIDIAN_CA_FILE")
	if path == "" {
		return ca, nil
	}
	fromFile, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err != nil {
		return nil, fmt.Errorf("client: MERIDIAN_CA_FILE: %w", err)
	}
	return append(append(ca, '\n'), fromFile...), nil
}

// getenv returns a variable without the white space that an environment file from another system may add.
func getenv(name string) string { return strings.TrimSpace(os.Getenv(name)) }
