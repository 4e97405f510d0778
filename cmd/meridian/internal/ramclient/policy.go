package ramclient

import (
	"context"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// The values of RAM's PolicyType.
const (
	PolicyTypeCustom = "Custom"
	PolicyTypeSystem = "System"
)

// PolicyRef identifies a policy as RAM does, by name and type.
type PolicyRef struct {
	Name string `json:"policy"`
	Type string `json:"type"` // Custom, System
}

// Params returns the request parameters that identify the policy.
func (a PolicyRef) Params() map[string]string {
	return map[string]string{"PolicyName": a.Name, "PolicyType": a.Type}
}

// PolicySummary is a policy as `meridian policy list` shows it.
type PolicySummary struct {
	PolicyRef
	Description string `json:"description"`
	Version     string `json:"version"` // the default version, which is in effect
	Updated     string `json:"updated"`
	Users       int    `json:"users"`
}

// PolicyResponse is the Policy object of RAM's responses.
type PolicyResponse struct {
	PolicyName, PolicyType, Description, DefaultVersion, UpdateDate string
	AttachmentCount                                                 int
}

// View converts the object for display.
func (p PolicyResponse) View() PolicySummary {
	return PolicySummary{
		PolicyRef:   PolicyRef{p.PolicyName, p.PolicyType},
		Description: p.Description,
		Version:     p.DefaultVersion,
		Updated:     p.UpdateDate,
		Users:       p.AttachmentCount,
	}
}

// PolicyVersion is the result of `meridian policy get`.
type PolicyVersion struct {
	Version  string `json:"version"`
	Default  bool   `json:"default"` // this version is in effect
	Created  string `json:"created"`
	Document string `json:"document"` // JSON, exactly as it was stored
}

// VersionResponse is the PolicyVersion object of RAM's responses.
type VersionResponse struct {
	VersionId                  string
	IsDefaultVersion           bool
	CreateDate, PolicyDocument string
}

// View converts the object for display.
func (v VersionResponse) View() PolicyVersion {
	return PolicyVersion{v.VersionId, v.IsDefaultVersion, v.CreateDate, v.PolicyDocument}
}

// GetPolicy returns a policy and its default version.
func GetPolicy(ctx context.Context, s *cli.Session, p PolicyRef) (PolicySummary, PolicyVersion, error) {
	var body struct {
		Policy               PolicyResponse
		DefaultPolicyVersion VersionResponse
	}
	_, err := s.CallRAM(ctx, protocol.ActionGetPolicy, p.Params(), &body)
	return body.Policy.View(), body.DefaultPolicyVersion.View(), err
}

// PolicyPage is one page of policies, in order of name.
type PolicyPage struct {
	Policies []PolicySummary
	Next     string // the first name of the next page; empty on the last page
}

// ListPolicyPage fetches at most limit policies of one type, starting at the name in from.
func ListPolicyPage(ctx context.Context, s *cli.Session, from PolicyRef, limit int) (PolicyPage, error) {
	var body struct {
		Policies struct{ Policy []PolicyResponse }
		Marker   string
	}
	prefix := from.Type + "/" // the markers of ListPolicies are TYPE/NAME
	params := pageParams(prefix+from.Name, limit)
	params["PolicyType"] = from.Type
	_, err := s.CallRAM(ctx, protocol.ActionListPolicies, params, &body)
	page := PolicyPage{Next: strings.TrimPrefix(body.Marker, prefix)}
	for _, p := range body.Policies.Policy {
		page.Policies = append(page.Policies, p.View())
	}
	return page, err
}
