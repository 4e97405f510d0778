package regionstatus

import (
	"fmt"

	"meridian/cmd/meridian/internal/target"
)

// StoredKey describes an access key of another region that `meridian region trust` has stored on this host.
type StoredKey struct {
	Region      string               `json:"region"`
	File        target.AccessKeyFile `json:"file"`
	AccessKeyID string               `json:"access_key_id"`
	// User and Root are both unset if the file does not say whose access key it is.
	User string `json:"user,omitempty"`
	Root bool   `json:"root,omitempty"`
}

// NewStoredKey describes the access key that is stored in file for a region.
func NewStoredKey(region string, file target.AccessKeyFile, key target.StoredAccessKey) StoredKey {
	return StoredKey{Region: region, File: file, AccessKeyID: key.AccessKeyID, User: key.User, Root: key.Root}
}

// ReplaceRootKeyAdvice says how to replace the root access key of a region.
func ReplaceRootKeyAdvice(region string) string {
	return "on every node of " + region + ", write a new secret to the file of access.root.secret and run " +
		"systemctl reload meridian@NODE"
}

// Revocation says how to make the access key useless.
func (k StoredKey) Revocation() string {
	if k.User == "" {
		return ReplaceRootKeyAdvice(k.Region)
	}
	return fmt.Sprintf("on a host of %s, run meridian ak delete %s", k.Region, k.AccessKeyID)
}

// rootWarning explains the danger of an access key that is not known to be a user's, and what to do.
func (k StoredKey) rootWarning() string {
	what := fmt.Sprintf("the root access key of %s (%s)", k.Region, k.AccessKeyID)
	if !k.Root {
		what = fmt.Sprintf("an access key of %s (%s) that is probably root's", k.Region, k.AccessKeyID)
	}
	return fmt.Sprintf("%s holds %s, so a thief of this host would control that region too. To store a user's access "+
		"key instead, run this here with a HOST in %s: %s. If the file may have been copied, replace root's key: %s",
		k.File, what, k.Region, target.CreateUserCommand, k.Revocation())
}

// AddStoredKeys adds the access keys that this host stores for the region's calls to other regions, and a problem for
// each that may be root's. The problems do not change the region's state, because callers are not affected.
func (r *Status) AddStoredKeys() {
	regions, err := target.RegionsWithStoredKeys(r.ID)
	if err != nil {
		r.addProblem("", "cannot list the access keys of other regions on this host: "+err.Error())
	}
	for _, region := range regions {
		file := target.AccessKeyFileFor(r.ID, region)
		content, err := file.Read()
		if err != nil {
			r.addProblem(runbookKeyOnHost,
				fmt.Sprintf("this host has an access key of %s, which may be root's and cannot be read: %v", region, err))
			continue
		}
		key := NewStoredKey(region, file, content)
		r.StoredKeys = append(r.StoredKeys, key)
		if key.User == "" {
			r.addProblem(runbookKeyOnHost, key.rootWarning())
		}
	}
}
