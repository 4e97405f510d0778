package target

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
)

// This file takes a target from a regions file or from the dev instance.

// useRegionOfFile makes the file's region with this id the target. source names the file in messages.
func (t *Target) useRegionOfFile(file *ReadyFile, id, source string) error {
	r, err := PickRegion(file.withPartners(), id, source)
	if err != nil {
		return err
	}
	t.File = file
	t.EndpointSource = source
	t.useRegion(r, source)
	if !file.lists(r.ID) { // a partner's CA is trusted in addition to its region's CA file
		t.caText = t.CA
	}
	return nil
}

// useRegion makes r the known region, and takes its endpoints, its inline CA (even an empty one) and any access key. It
// prefers the TLS endpoints. It only records r's CA file, and only if t has none; readCA loads the file. source says in
// messages where the access key came from.
func (t *Target) useRegion(r *ReadyRegion, source string) {
	t.Known = r
	t.Region = r.ID
	t.Partner = r.Partner
	t.CA = []byte(r.CA)
	t.Endpoints = r.preferredEndpoints()
	t.CAFile = cmp.Or(t.CAFile, r.CAFile)
	if r.AccessKeyID != "" {
		t.useAccessKey(r.AccessKeyID, crypto.Secret(r.AccessKeySecret), source)
	}
}

// PickRegion returns the file's region with this id, or its first region if id is empty. source names the file in the
// error.
func PickRegion(file *ReadyFile, id, source string) (*ReadyRegion, error) {
	var ids []string
	for i := range file.Regions {
		r := &file.Regions[i]
		if id == "" || r.ID == id {
			return r, nil
		}
		ids = append(ids, r.ID)
	}
	return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
		"%s has no region %q; available regions: %s", source, id, strings.Join(ids, ", ")))
}

// lists reports whether a region has an entry of its own. f may be nil.
func (f *ReadyFile) lists(id string) bool {
	return f != nil && slices.ContainsFunc(f.Regions, func(r ReadyRegion) bool { return r.ID == id })
}

// withPartners returns a copy in which each partner has an entry too, with the access key of its region.
func (f *ReadyFile) withPartners() *ReadyFile {
	all := &ReadyFile{Regions: slices.Clone(f.Regions)}
	for _, r := range f.Regions {
		if r.Partner == nil || all.lists(r.Partner.ID) {
			continue
		}
		all.Regions = append(all.Regions, ReadyRegion{
			ID:              r.Partner.ID,
			Endpoints:       r.Partner.Endpoints,
			CA:              JoinCAs(r.CA, r.Partner.CA),
			CAFile:          r.CAFile,
			AccessKeyID:     r.AccessKeyID,
			AccessKeySecret: r.AccessKeySecret,
			Partner:         &PartnerRegion{ID: r.ID, Endpoints: r.preferredEndpoints()},
		})
	}
	return all
}

// preferredEndpoints returns the TLS endpoints, or else the plain ones.
func (r *ReadyRegion) preferredEndpoints() []string {
	if len(r.Endpoints) == 0 {
		return r.HTTPEndpoints
	}
	return r.Endpoints
}

// sourceDev names the dev instance as the source of endpoints or credentials.
const sourceDev = "the dev instance"

// name describes the file in messages.
func (f *ReadyFile) name() string {
	if f.isDev {
		return sourceDev
	}
	return "the regions file"
}

// matchRegion looks for a region of the file that has all of the target's endpoints, and adopts its description and, if
// the target has none, its CA file.
func (t *Target) matchRegion(file *ReadyFile) {
	for i := range file.Regions {
		r := &file.Regions[i]
		inRegion := func(e string) bool {
			return slices.Contains(r.Endpoints, e) || slices.Contains(r.HTTPEndpoints, e)
		}
		if !slices.ContainsFunc(t.Endpoints, func(e string) bool { return !inRegion(e) }) {
			t.File = file
			t.Known = r
			t.CAFile = cmp.Or(t.CAFile, r.CAFile)
			return
		}
	}
}
