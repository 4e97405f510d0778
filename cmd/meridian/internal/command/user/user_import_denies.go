package user

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"meridian/cmd/meridian/internal/kms"
	"meridian/store/policy"
)

// unmappedDeny matches the item with which ImportUser reports a resource that restricts a user and cannot be mapped. Its
// groups are the policy and the quoted resource.
var unmappedDeny = regexp.MustCompile(`^policy (\S+): (".*") is not mapped, and may FORBID NOTHING here`)

// disableIfUnrestricted disables an imported user if one of its stored policies has a Deny that could not be mapped. A
// policy that was corrected in this region no longer has that resource.
func (im *userImport) disableIfUnrestricted(ctx context.Context, c *kms.Client, u *kms.ImportedUser) error {
	for _, item := range u.Skipped {
		match := unmappedDeny.FindStringSubmatch(item)
		if match == nil {
			continue
		}
		_, stored, err := c.GetPolicy(ctx, kms.CustomPolicy(match[1]))
		if err != nil {
			return err
		}
		isStored := false
		_, err = policy.Rewrite(stored.Document, func(resource string, restricts bool) string {
			isStored = isStored || restricts && strconv.Quote(resource) == match[2]
			return resource
		})
		if err != nil {
			return err
		}
		if isStored {
			im.disabled = append(im.disabled, u.User)
			u.Changes = append(u.Changes, "the user is disabled, because a Deny of policy "+match[1]+" is not mapped")
			_, _, err := c.RestrictUser(ctx, kms.Restriction{UserName: u.User, Status: statusInactive})
			return err
		}
	}
	return nil
}

// checkNoneDisabled fails if the import has disabled a user because of a Deny.
func (im *userImport) checkNoneDisabled() error {
	if len(im.disabled) == 0 {
		return nil
	}
	return fmt.Errorf("the import is done, but these users are disabled, because a Deny could not be mapped: %s. Give a "+
		"key the missing alias and import again, or correct the policy with meridian policy put. Then run: meridian "+
		"user enable %s --region %s", strings.Join(im.disabled, ", "), im.disabled[0], im.file.To)
}
