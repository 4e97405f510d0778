package target

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// Printed settings clear these variables unless they set them, so that they do not mix with settings that were loaded
// earlier. The CA variables of other programs are not among them, because other services may need those. Nor are
// RegionVariable and LoginVariable, which protect a job that loads the wrong file.
var (
	targetVariables = []string{
		protocol.EnvPair, protocol.EnvPartnerEndpoint, caVariable, "MERIDIAN_CA_FILE",
	}
	accessKeyVariables = []string{
		"ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABA_CLOUD_ACCESS_KEY_SECRET", "ALICLOUD_ACCESS_KEY", "ALICLOUD_SECRET_KEY",
		"ALICLOUD_REGION", "ALICLOUD_DOMAIN", // auto-unseal needs an access key, so a workload sets neither
	}
	sessionVariables = []string{
		protocol.EnvSecurityToken, "ALICLOUD_SECURITY_TOKEN",
		protocol.EnvRoleARN, protocol.EnvProviderARN, protocol.EnvTokenFile,
	}
	awsAccessKeyVariables = []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"}
	awsSessionVariables   = []string{
		"AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE",
	}
)

// withCleared appends NAME= for each name that environ lacks. An environment file cannot unset a variable.
func withCleared(environ []string, names ...[]string) []string {
	for _, name := range slices.Concat(names...) {
		if !slices.ContainsFunc(environ, func(pair string) bool { return strings.HasPrefix(pair, name+"=") }) {
			environ = append(environ, name+"=")
		}
	}
	return environ
}

// WriteExports writes the commands that switch this shell to other settings. It clears only the variables that are set,
// and every line is an export, so that the output also works without eval.
func WriteExports(w io.Writer, environ []string) error {
	var exports strings.Builder
	selectors := []string{LoginVariable}
	if !slices.Contains(environ, "ALIBABA_CLOUD_REGION_ID="+Getenv(RegionVariable)) {
		selectors = append(selectors, RegionVariable)
	}
	for _, pair := range withCleared(environ, selectors) {
		if name, value, _ := strings.Cut(pair, "="); value != "" {
			fmt.Fprintf(&exports, "export %s=%s\n", name, cliout.ShellQuote(value))
		} else if Getenv(name) != "" {
			fmt.Fprintf(&exports, "export %s=\n", name)
		}
	}
	_, err := io.WriteString(w, exports.String())
	return err
}
