package user

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

const ifMissingHelp = `With --if-missing, an existing user is left as it is, and the command fails if
that user differs from the flags, or if --out lacks its credentials. Additions
by "user allow" are no difference. Nothing is rolled back: the next run completes
a user that has no access key or trust.`

// existingUser is a user that `user create --if-missing` has found.
type existingUser struct {
	userDetails
	generated userPolicies
}

// isComplete reports whether the user has credentials, which are the last step of its creation.
func (e existingUser) isComplete() bool { return len(e.AccessKeys)+len(e.Trusts) > 0 }

// compareExisting sets uc.existing, and fails if that user differs from the flags. An incomplete user may lack
// policies, but must have no others.
func (uc *userCreation) compareExisting(ctx context.Context, s *cli.Session) error {
	adopter, err := s.ARNAdopter(ctx)
	if err != nil {
		return err
	}
	e := &uc.existing
	e.userDetails, err = describeUser(ctx, s, uc.name, false)
	if err != nil {
		return err
	}
	e.generated, err = readUserPolicies(ctx, s, uc.name, adopter)
	if err != nil {
		return err
	}
	wanted, _ := parsePermissions(adopter.Policy(uc.document)) // it has just been generated
	differences := uc.comparePolicies(wanted)
	if e.Status != statusActive {
		differences = append(differences, "it is disabled")
	}
	if uc.comments != "" && e.Comments != uc.comments {
		differences = append(differences, fmt.Sprintf("its comments are %q", e.Comments))
	}
	if e.Pairing.IsLocal() != uc.local {
		differences = append(differences, fmt.Sprintf("it has --local=%t", !uc.local))
	}
	if len(differences) > 0 {
		return fmt.Errorf("user %s exists, but differs: %s. Nothing was changed",
			uc.name, strings.Join(differences, "; "))
	}
	switch {
	case !e.isComplete():
		return checkHome(ctx, &s.Client, "user "+uc.name, e.Pairing)
	case uc.workload.isUsed:
		return uc.compareTrusts(ctx, s)
	}
	return uc.compareAccessKeys()
}

// comparePolicies describes how the existing user's policies differ from --policy and the wanted permissions.
func (uc *userCreation) comparePolicies(wanted permissions) (differences []string) {
	e := uc.existing
	own := e.generated.own
	attached := mapSlice(e.generated.attached, func(p kms.PolicyRef) string { return p.Name })
	for _, name := range difference(attached, append([]string{own.name, e.generated.added.name}, uc.policies...)) {
		differences = append(differences, "it also has --policy "+name)
	}
	if lacking := difference(uc.policies, attached); len(lacking) > 0 && e.isComplete() {
		differences = append(differences, "it lacks --policy "+strings.Join(lacking, ","))
	}
	switch {
	case wanted == nil && (!own.isAttached || slices.Contains(uc.policies, own.name)):
		return differences
	case own.isEdited:
		return append(differences, "policy "+own.name+" was edited")
	case !e.isComplete() && own.version == "":
		return differences
	case !e.isComplete():
		e.generated.own.isAttached = true // in this copy; the run is going to attach it
	}
	if missing := wanted.without(e.generated.active()); len(missing) > 0 {
		differences = append(differences, fmt.Sprintf("it lacks %s (see meridian user allow)", missing))
	}
	// After an alias has moved, the own policy names the former key, which the user needs for its old data.
	hasMoved := slices.ContainsFunc(wanted, func(p permission) bool {
		return p.keyID() != "" && len(own.permissions.onKey(p.keyID())) == 0
	})
	extra := own.permissions.without(wanted).filter(func(p permission) bool {
		return !hasMoved || !slices.Contains(wanted.actions(), p.action)
	})
	if len(extra) > 0 {
		differences = append(differences, fmt.Sprintf("it also has %s (see meridian user allow --remove)", extra))
	}
	return differences
}

// compareAccessKeys fails unless the user has an active access key that fits the flags, and that --out holds.
func (uc *userCreation) compareAccessKeys() error {
	fitting := slices.DeleteFunc(slices.Clone(uc.existing.AccessKeys), func(k kms.AccessKey) bool {
		return k.Status != statusActive || k.MinSignature != uc.accessKey.minSignature ||
			(k.Expires == "") != (uc.accessKey.lifetime == "")
	})
	if len(fitting) == 0 {
		return fmt.Errorf("user %s exists, but differs: it has no active access key with this --min-signature and "+
			"--for. To add one: meridian ak create %[1]s", uc.name)
	}
	if uc.file != nil && !slices.ContainsFunc(fitting, func(k kms.AccessKey) bool { return uc.file.hasValue(k.ID) }) {
		return fmt.Errorf("user %s exists, but %s holds none of its active access keys, and a secret cannot be shown "+
			"again. Omit --out, or fill the file with meridian ak create %[1]s", uc.name, uc.out)
	}
	return nil
}

// compareTrusts fails unless the user has the trust of the flags, and --out names the user.
func (uc *userCreation) compareTrusts(ctx context.Context, s *cli.Session) error {
	r, err := uc.workload.request(uc.name)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(uc.existing.Trusts, func(t kms.UserTrust) bool {
		return t.Status == statusActive && (t.Issuer == r.Issuer || t.IssuerID == r.Issuer) &&
			t.Selector().Equal(r.TrustSelector) &&
			(r.MaxSession == 0 || t.MaxSessionSeconds == int64(r.MaxSession/time.Second))
	}) {
		return fmt.Errorf("user %s exists, but differs: it lacks this trust. See meridian user trust list %[1]s", uc.name)
	}
	caller, _, err := s.CallerIdentity(ctx)
	if err != nil || uc.file == nil {
		return err
	}
	role := protocol.RoleARN(caller.AccountID, uc.name)
	if uc.accessKey.aws {
		role = protocol.AWSRoleARN(caller.AccountID, uc.name)
	}
	if !uc.file.hasValue(role) || !uc.file.hasValue(uc.workload.tokenFile) {
		return fmt.Errorf("user %s exists, but %s lacks these settings. To print them: meridian user env %[1]s",
			uc.name, uc.out)
	}
	return nil
}
