package target

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// preferExplicitKey replaces a dev instance's root access key in t with the access key from the environment, if the
// instance knows that key, which it sends a request to find out. This lets people try out policies. The environment
// often holds an access key for another service instead, in which case the command signs as root and prints a warning.
// A workload's token always replaces the root access key, so that its rejection shows. Other targets are unchanged.
func (r Resolver) preferExplicitKey(ctx context.Context, t *Target) error {
	isDev := t.IsDev()
	usesDevRootKey := isDev && !t.isKeyNamed && t.AccessKeyID == t.Known.AccessKeyID
	switch {
	case !usesDevRootKey:
		return nil
	case r.selectsWorkload() && firstEnv(idVariables...) == "":
		return t.useWorkloadFromEnv()
	case !r.hasExplicitKey():
		if Getenv(protocol.EnvRoleARN) != "" {
			warnOfDevRoot(t, fmt.Errorf("%s is set, but %s is not", protocol.EnvRoleARN, protocol.EnvTokenFile))
		} else if name := awsUserVariable(t.File.Regions); name != "" {
			warnOfDevRoot(t, fmt.Errorf("%s is set, but only AWS clients read it", name))
		}
		return nil
	}
	explicit := *t
	explicit.AccessKeyID = ""
	err := r.findAccessKey(&explicit, r.In)
	hasSameRootKey := func(region ReadyRegion) bool { return region.AccessKeyID == explicit.AccessKeyID }
	if err == nil && slices.ContainsFunc(t.File.Regions, hasSameRootKey) {
		return nil // "meridian dev env" put one of the instance's root access keys into the environment
	}
	if err == nil {
		err = r.checkAccessKeyKnown(ctx, &explicit)
	}
	if err != nil {
		warnOfDevRoot(t, err)
		return nil
	}
	*t = explicit
	return nil
}

// awsUserVariable returns the name of the variable that makes AWS clients call one of the regions as a user other than
// root, or "" if there is none. Credentials that are meant for AWS itself do not count.
func awsUserVariable(regions []ReadyRegion) string {
	id := Getenv("AWS_ACCESS_KEY_ID")
	isCalled := func(r ReadyRegion) bool { return slices.Contains(r.Endpoints, Getenv("AWS_ENDPOINT_URL_KMS")) }
	switch {
	case !slices.ContainsFunc(regions, isCalled):
	case id == "" && Getenv("AWS_ROLE_ARN") != "":
		return "AWS_ROLE_ARN"
	case id != "" && !slices.ContainsFunc(regions, func(r ReadyRegion) bool { return r.AccessKeyID == id }):
		return "AWS_ACCESS_KEY_ID"
	}
	return ""
}

func warnOfDevRoot(t *Target, reason error) {
	warnOnStderr(fmt.Errorf("signing as root of the dev region %s: %w", t.Known.ID, reason))
}

// warnOnStderr prints a warning about credentials, which are found before a command has its printer.
func warnOnStderr(err error) { fmt.Fprintln(os.Stderr, cliout.Printable("Warning: "+err.Error())) }

// checkAccessKeyKnown fails if the region does not have the target's access key. It ignores other errors of the call,
// because the command's own request will report them.
func (r Resolver) checkAccessKeyKnown(ctx context.Context, t *Target) error {
	c, err := r.Connect(t)
	if err != nil {
		return err
	}
	defer c.Close()
	_, _, err = c.CallerIdentity(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == protocol.CodeInvalidAccessKeyIdNotFound {
		return fmt.Errorf("the region does not know the access key %s from %s", t.AccessKeyID, t.KeySource)
	}
	return nil
}

// TrustFile returns the path of the bundle that holds both the region's CA and the system's CAs, for programs that
// accept only one CA file. It is in the same directory as caFile.
func TrustFile(caFile string) string { return filepath.Join(filepath.Dir(caFile), "trust.pem") }
