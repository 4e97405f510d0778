package target

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

var (
	// keyVariablePattern matches the variables from which meridian, the SDKs or their tools take a part of an access key.
	keyVariablePattern = regexp.MustCompile(
		`^(ALIBABA_?CLOUD|ALICLOUD|AWS)_(ACCESS_KEY(_ID|_SECRET)?|SECRET_(ACCESS_)?KEY|(SESSION|SECURITY)_TOKEN)$`)
	// ownKeyPattern matches the ids, secrets and session tokens that Meridian generates, and none of a cloud provider's.
	ownKeyPattern = regexp.MustCompile(`^(` + userKeyPrefix + `\w+|STS\.[A-Z2-7]{26}|[a-z2-7]{40}|mses1\..+)$`)
	// cloudTokenPattern matches the paths at which ACK and EKS mount a pod's token for the cloud provider.
	cloudTokenPattern = regexp.MustCompile(`/(ack\.alibabacloud|eks\.amazonaws)\.com/`)
)

// CheckHostCaller fails if the target signs with a root access key from this host's files, although the environment
// holds other credentials of Meridian. If a user's stored key replaces them, it warns once. Only a command's final
// targets need the check: a lookup of endpoints as root does not change who acts.
func (f *ClientFlags) CheckHostCaller(t *Target, warn func(error)) error {
	if t.hostCaller.region == "" {
		return nil
	}
	unused := t.unusedCredentialVariables()
	switch {
	case len(unused) == 0:
	case t.hostCaller.user == "":
		return errCallAsRoot(t.hostCaller.region, unused)
	case !slices.Contains(f.warnedRegions, t.hostCaller.region):
		f.warnedRegions = append(f.warnedRegions, t.hostCaller.region)
		warn(fmt.Errorf("calling as user %s of region %s, not with the credentials in %s",
			t.hostCaller.user, t.hostCaller.region, strings.Join(unused, ", ")))
	}
	return nil
}

// hostCaller is the owner of an access key from this host's files. The zero value means that a key has another source.
type hostCaller struct {
	region  string
	account string // only for this host's own region
	user    string // empty for root
}

func errCallAsRoot(region string, unused []string) error {
	return clierr.UsageError("the command cannot use the credentials in %s, and would call as root of region %s "+
		"instead. To call as their user, pass --access-key-id ID --access-key-secret-file FILE, or load settings that "+
		"were printed without --aws. To call as root, first run: unset %s",
		strings.Join(unused, ", "), region, strings.Join(unused, " "))
}

// unusedCredentialVariables returns the sorted names of the variables with other credentials of Meridian than the
// target's.
func (t *Target) unusedCredentialVariables() (names []string) {
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		value := Getenv(name)
		isUsed := value == t.AccessKeyID || value == string(t.Secret)
		if keyVariablePattern.MatchString(name) && ownKeyPattern.MatchString(value) && !isUsed {
			names = append(names, name)
		}
	}
	account := t.hostCaller.account
	names = slices.Concat(names,
		ownTokenVariables(protocol.EnvRoleARN, protocol.EnvTokenFile, protocol.RoleARN(account, "")),
		ownTokenVariables("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE", protocol.AWSRoleARN(account, "")))
	slices.Sort(names)
	return names
}

// ownTokenVariables returns those of a workload's two variables that are set, if the workload is Meridian's. The ARNs
// of the region's users start with rolePrefix. A region may share its account id with the cloud provider's account.
func ownTokenVariables(roleVariable, fileVariable, rolePrefix string) []string {
	file := Getenv(fileVariable)
	hasOwnRole := strings.HasPrefix(Getenv(roleVariable), rolePrefix) && !cloudTokenPattern.MatchString(file)
	if !hasOwnRole && file != DefaultTokenFile {
		return nil
	}
	return slices.DeleteFunc([]string{roleVariable, fileVariable}, func(name string) bool { return Getenv(name) == "" })
}
