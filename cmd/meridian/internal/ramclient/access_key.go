package ramclient

import (
	"maps"
	"slices"
	"strings"
)

// AccessKey is an access key as the command line shows it.
type AccessKey struct {
	ID               string   `json:"access_key_id"`
	User             string   `json:"user,omitempty"` // empty means the caller
	Status           string   `json:"status"`         // Active, Inactive
	Created          string   `json:"created"`
	Expires          string   `json:"ends,omitempty"`
	MinSignature     string   `json:"min_signature"`
	ExportedTo       []string `json:"exported_to,omitempty"`
	ImportedFrom     string   `json:"imported_from,omitempty"`
	LastUsed         string   `json:"last_used,omitempty"`
	KnownSince       string   `json:"known_since,omitempty"`  // uses before this time may be missing
	UnreachableNodes []string `json:"silent_nodes,omitempty"` // may know of a later use
}

// KeyRegionsResponse holds the response fields that name the regions to or from which an access key was copied.
type KeyRegionsResponse struct {
	ExportedTo   struct{ RegionId []string }
	ImportedFrom string
}

// AccessKeyResponse is the AccessKey object of RAM's responses. Only DescribeUsers sets LastUsedDate and KnownSince.
type AccessKeyResponse struct {
	AccessKeyId, Status, CreateDate, ExpireDate, MinSignature string
	LastUsedDate, KnownSince                                  string
	KeyRegionsResponse
}

// View converts the object for display. user owns the access key.
func (k AccessKeyResponse) View(user string) AccessKey {
	return AccessKey{
		ID:           k.AccessKeyId,
		User:         user,
		Status:       k.Status,
		Created:      k.CreateDate,
		Expires:      k.ExpireDate,
		MinSignature: k.MinSignature,
		ExportedTo:   k.ExportedTo.RegionId,
		ImportedFrom: k.ImportedFrom,
		LastUsed:     k.LastUsedDate,
		KnownSince:   k.KnownSince,
	}
}

// Params returns the request parameters that identify the access key.
func (k AccessKey) Params() map[string]string {
	return UserParams(k.User, map[string]string{"UserAccessKeyId": k.ID})
}

// OtherRegions returns the regions that may hold a copy of the access key: its source and its export destinations.
func (k AccessKey) OtherRegions() []string {
	if k.ImportedFrom == "" || slices.Contains(k.ExportedTo, k.ImportedFrom) {
		return k.ExportedTo
	}
	return append([]string{k.ImportedFrom}, k.ExportedTo...)
}

// LastUseText describes when the access key was last used, and names the nodes that could not be asked.
func (k AccessKey) LastUseText() string {
	text := k.LastUsed
	switch {
	case text != "":
	case k.KnownSince == "":
		return "unknown"
	case k.KnownSince > k.Created:
		text = "not since " + k.KnownSince
	case len(k.UnreachableNodes) > 0:
		text = "no known use"
	default:
		text = "never"
	}
	if len(k.UnreachableNodes) > 0 {
		text += " (no response from " + strings.Join(k.UnreachableNodes, ", ") + ")"
	}
	return text
}

// UserParams returns a copy of more with UserName added. If name is empty, UserName is omitted, which RAM takes to mean
// the caller.
func UserParams(name string, more map[string]string) map[string]string {
	params := map[string]string{}
	if name != "" {
		params["UserName"] = name
	}
	maps.Copy(params, more)
	return params
}
