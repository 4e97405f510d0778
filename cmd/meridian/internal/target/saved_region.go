package target

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/textfile"
)

// savedRegionPath returns the file in which this host keeps the descriptor of a region that home trusts. It is next to
// that region's access key file.
func savedRegionPath(home, other string) string {
	return strings.TrimSuffix(string(AccessKeyFileFor(home, other)), accessKeySuffix) + ".region"
}

// SaveTrustedRegion stores the descriptor of a region that home trusts on this host, without any access key. The
// original is in home's replicated state, which commands cannot read during an outage.
func SaveTrustedRegion(home string, d kms.RegionDescriptor) error {
	d.Credentials = kms.Credentials{}
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	path := savedRegionPath(home, d.ID)
	if err := durable.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.WriteSecret(path, append(text, '\n'))
}

// ForgetTrustedRegion removes the file that SaveTrustedRegion wrote, if this user can see one.
func ForgetTrustedRegion(home, other string) error {
	path := savedRegionPath(home, other)
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return os.Remove(path)
}

// readSavedRegion reads the descriptor that SaveTrustedRegion stored. The error matches fs.ErrNotExist if there is
// none.
func readSavedRegion(home, other string) (kms.RegionDescriptor, error) {
	var d kms.RegionDescriptor
	path := savedRegionPath(home, other)
	text, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err != nil {
		return d, err
	}
	if err := json.Unmarshal(text, &d); err != nil {
		return d, fmt.Errorf("%s: %s; run meridian region trust to rewrite the file", path, jsonProblem(err))
	}
	return d, nil
}

// savedTrust returns the saved descriptors of regions that home trusts, for use while home is down. It returns outage,
// the error from home, if an id names home itself or a region that this host has not saved.
func savedTrust(home string, ids []string, outage error) (*kms.Trust, error) {
	trust := &kms.Trust{ResponseInfo: kms.ResponseInfo{Region: home}}
	for _, id := range ids {
		if id == home || !crypto.ValidRegion(id) {
			return nil, outage
		}
		d, err := readSavedRegion(home, id)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, outage
		}
		if err != nil {
			return nil, fmt.Errorf("%w; %v", outage, err)
		}
		trust.Trusted = append(trust.Trusted, d)
	}
	return trust, nil
}

// failoverFromHost returns the target for the region of this host's node, or for a region that `meridian region trust`
// saved on this host.
func (r Resolver) failoverFromHost(own *Target, id string) (*Target, error) {
	h, err := loadHostNode()
	if err != nil {
		return nil, err
	}
	if h == nil {
		return nil, clierr.UsageError("the region's endpoints are unknown, because this host has no node: " +
			"describe both regions in a file, and pass it with --regions in place of the endpoint")
	}
	f := r.forOtherRegion()
	home, err := f.baseTarget()
	if err != nil {
		return nil, err
	}
	home.useHost(h)
	if id == h.Region.ID {
		return home, f.findCredentials(home, r.In)
	}
	d, err := readSavedRegion(h.Region.ID, id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"this host has not saved the endpoints of that region, so it cannot find them while %s is down. "+
				"Check the id with meridian region list, then pass --regions, or run this here with a HOST in that "+
				"region, even if it is already trusted: %s. The user that it creates cannot decrypt, so call with "+
				"the access key of a user that both regions have", h.Region.ID, CreateUserCommand))
	}
	if err != nil {
		return nil, hostError(err)
	}
	saved := &kms.Trust{Trusted: []kms.RegionDescriptor{d}, ResponseInfo: kms.ResponseInfo{Region: h.Region.ID}}
	t, err := f.trustedTarget(home, saved, id, r.In)
	isCallersOwn := r.hasExplicitKey() || own.Session != nil
	if err == nil && isCallersOwn && own.AccessKeyID != t.AccessKeyID {
		// The stored access key is not the caller's. With root's, a dry run would pass although the region lacks the
		// caller's user.
		t.CopyCredentials(own)
	}
	return t, err
}
