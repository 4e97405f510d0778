package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// Printed settings clear these variables unless they set them, so that they do not mix with settings that were loaded
// earlier. The CA variables of other programs are not among them, because other services may need those.
var (
	targetVariables = []string{
		protocol.EnvPair, protocol.EnvPartnerEndpoint, caVariable, "MERIDIAN_CA_FILE", RegionVariable, LoginVariable,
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

// WriteExports writes variables as commands for a shell, which unset the empty ones and then export the others.
func WriteExports(w io.Writer, environ []string) error {
	var cleared []string
	var exports strings.Builder
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		if value == "" {
			cleared = append(cleared, name)
		} else {
			fmt.Fprintf(&exports, "export %s=%s\n", name, cliout.ShellQuote(value))
		}
	}
	// The semicolon is for an eval without quotes, which joins the lines.
	_, err := fmt.Fprintf(w, "unset %s;\n%s", strings.Join(cleared, " "), &exports)
	return err
}
