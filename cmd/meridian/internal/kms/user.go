package kms

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
)

// User is a user as the command line shows it.
type User struct {
	Name        string `json:"user" api:"UserName"`
	ID          string `json:"user_id" api:"UserId"`
	Status      string `json:"status"` // Active, Inactive
	DisplayName string `json:"display_name,omitempty"`
	Comments    string `json:"comments,omitempty"`
	Created     string `json:"created" api:"CreateDate"`
	// Rate limits in calls per second on each node; 0 means unlimited.
	SymmetricRate  int `json:"symmetric_rate"`
	AsymmetricRate int `json:"asymmetric_rate"`
	KeyMakingRate  int `json:"key_making_rate"`
	WriteRate      int `json:"write_rate"`

	Grants         []string `json:"grants,omitempty"`
	ImportedFrom   []string `json:"imported_from,omitempty"` // regions
	Pairing        *Pairing `json:"pairing,omitempty"`       // set if the user is local or paired
	OriginalUserID string   `json:"-"`                       // see OriginalID
}

// HostUserComments starts the comments of a user that `region trust --create-user` has created for a host.
const HostUserComments = "Created by meridian region trust for a host of "

// OriginalID returns the user's id in the region where the user was first created.
func (u User) OriginalID() string { return cmp.Or(u.OriginalUserID, u.ID) }

// LimitsText lists the user's rate limits under the names of the flags of `user limit`, or returns "none".
func (u User) LimitsText() string {
	var set []string
	for _, limit := range []struct {
		flag string
		rate int
	}{
		{"symmetric", u.SymmetricRate},
		{"asymmetric", u.AsymmetricRate},
		{"key-making", u.KeyMakingRate},
		{"writes", u.WriteRate},
	} {
		if limit.rate > 0 {
			set = append(set, fmt.Sprintf("%s %d/s", limit.flag, limit.rate))
		}
	}
	return cmp.Or(strings.Join(set, ", "), "none")
}

// UserPage is one page of users, in order of name.
type UserPage struct {
	Users       []UserAccess
	Next        string   `api:"Marker"` // the first name of the next page; empty on the last page
	SilentNodes []string // also in each access key
}

// UserAccess is a user with its policies and its first few access keys.
type UserAccess struct {
	User
	Policies        []PolicyRef
	AccessKeys      []AccessKey
	AccessKeyCount  int
	TrustedSubjects []string // of the trusts that were not removed
	Withheld        []string // missing permissions that hid some data
}

// DescribeUsers fetches at most limit users, starting at the name from.
func (c *Client) DescribeUsers(ctx context.Context, from string, limit int) (UserPage, error) {
	page, err := c.describeUsers(ctx, from, limit)
	c.addPartnerAccessKeyUses(ctx, from, page.Users)
	return page, err
}

// describeUsers is like DescribeUsers, with the last uses of the client's region alone.
func (c *Client) describeUsers(ctx context.Context, from string, limit int) (UserPage, error) {
	page, err := get[UserPage](ctx, c, protocol.ActionDescribeUsers, maxItems(limit).with("Marker", from))
	for _, user := range page.Users {
		for i := range user.AccessKeys {
			user.AccessKeys[i].User = user.Name
			user.AccessKeys[i].UnreachableNodes = page.SilentNodes
		}
	}
	return page, err
}

// maxDescribedUsers is the largest page of DescribeUsers.
const maxDescribedUsers = 100

// DescribeAllUsers is like DescribeUsers for all pages. Its last uses are those of the client's region alone.
func (c *Client) DescribeAllUsers(ctx context.Context) ([]UserAccess, error) {
	return Collect(pages("", func(from string) ([]UserAccess, string, error) {
		page, err := c.describeUsers(ctx, from, maxDescribedUsers)
		return page.Users, page.Next, err
	}))
}

// userParams returns the parameters that name a user. RAM takes a missing name to mean the caller.
func userParams(name string) params { return params{}.with("UserName", name) }

// GetUser fetches a user.
func (c *Client) GetUser(ctx context.Context, name string) (User, error) {
	body, err := get[struct{ User User }](ctx, c, protocol.ActionGetUser, userParams(name))
	return body.User, err
}

// Users returns all users.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	return Collect(markedPages[User](ctx, c, protocol.ActionListUsers, maxItems(maxRAMItems)))
}

// CreateUser creates a user without permissions or access keys.
func (c *Client) CreateUser(ctx context.Context, name, comments string) (User, ResponseInfo, error) {
	p := userParams(name).set("Comments", comments)
	body, info, err := call[struct{ User User }](ctx, c, protocol.ActionCreateUser, p)
	c.warnIfFormerHome(body.User.Pairing)
	return body.User, info, err
}

// CreateLocalUser is like CreateUser for a user that never follows to a paired region. A region that does not support
// pairs ignores that, and the result's Pairing is then nil. In a dry run, the later checks of c assume a local user.
func (c *Client) CreateLocalUser(ctx context.Context, name, comments string) (User, ResponseInfo, error) {
	if c.checksOnly {
		c.assumed = params{"Local": "true"}
	}
	p := userParams(name).set("Comments", comments).set("Local", "true")
	body, info, err := call[struct{ User User }](ctx, c, protocol.ActionCreateUser, p)
	return body.User, info, err
}

// DeleteUser deletes a user that has no access keys or policies left, together with its trusts.
func (c *Client) DeleteUser(ctx context.Context, name string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionDeleteUser, userParams(name))
}

// Restriction holds the properties that RestrictUser changes. It leaves the others as they are.
type Restriction struct {
	UserName, Status                                        string `param:"optional"`
	SymmetricRate, AsymmetricRate, KeyMakingRate, WriteRate *int   `param:"optional"`
}

// RestrictUser sets a user's status or rate limits, and returns the updated user.
func (c *Client) RestrictUser(ctx context.Context, r Restriction) (User, ResponseInfo, error) {
	body, info, err := call[struct{ User User }](ctx, c, protocol.ActionRestrictUser, encode(r))
	return body.User, info, err
}

// Identity is the response of GetCallerIdentity.
type Identity struct {
	AccountID, ARN, IdentityType string
	UserID                       string
	Session                      WorkloadSession // empty unless the caller is a workload
	Expiration                   string          // of the session or the access key; empty if that does not expire
}

// WorkloadSession names the workload that has made a call.
type WorkloadSession struct {
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
	Name    string `json:"session,omitempty"`
}

// CallerIdentity asks the region whose access key or session signs the requests. It needs no permission.
func (c *Client) CallerIdentity(ctx context.Context) (Identity, ResponseInfo, error) {
	return call[Identity](ctx, c, protocol.ActionGetCallerIdentity, nil)
}

// ExportUserRequest is the input of ExportUser.
type ExportUserRequest struct {
	UserName            string `param:"optional"`
	To, TransportKey    string // the destination region, and its public key in Base64
	TransportKeyVersion int
	WithAccessKeys      bool
}

// ExportUser returns a user with its policies, encrypted under another region's transport key.
func (c *Client) ExportUser(ctx context.Context, r ExportUserRequest) ([]byte, ResponseInfo, error) {
	body, info, err := call[struct{ Parcel []byte }](ctx, c, protocol.ActionExportUser, encode(r))
	return body.Parcel, info, err
}

// DeletedTransfer is a user or an access key that the region has deleted after exporting or importing it.
type DeletedTransfer struct {
	ID           string // of a user, the original id
	ResponseInfo        // its Region has deleted it
}

// DeletedTransfers returns the deleted users and access keys of which another region may have a copy.
func (c *Client) DeletedTransfers(ctx context.Context, other string) ([]DeletedTransfer, error) {
	p := maxItems(maxRAMItems).with("To", other)
	return Collect(markedPages[DeletedTransfer](ctx, c, protocol.ActionListDeletedTransfers, p))
}

// ImportUserRequest holds the options of ImportUser.
type ImportUserRequest struct {
	From                string
	TransportKeyVersion int
	Apply, Recreate     bool `param:"optional"` // without Apply, the import is only planned
}

// ImportUser imports the result of ExportUser. name is the result's user unless the response names one.
func (c *Client) ImportUser(
	ctx context.Context, r ImportUserRequest, name string, encrypted []byte,
) (ImportedUser, ResponseInfo, error) {
	u := ImportedUser{User: name, Changes: []string{}, Skipped: []string{}}
	info, err := c.sendRows(ctx, protocol.ActionImportUser, encode(r), rows.AppendMessage(nil, encrypted), &u)
	return u, info, err
}

// ImportedUser lists what an import changes, or would change, for one user.
type ImportedUser struct {
	User     string   `json:"user" api:"UserName"`
	Exported string   `json:"exported,omitempty" api:"ExportDate"`
	Changes  []string `json:"changes"`
	Skipped  []string `json:"left_out" api:"LeftOut"`
	// NotRevoked repeats the skipped items that the source may have revoked, and that still work here.
	NotRevoked []string `json:"not_revoked,omitempty"`
	Findings   []string `json:"findings,omitempty"` // from linting the user's policies
	Conflict   string   `json:"refused,omitempty"`  // why the user cannot be imported
	// UnmappedDenies names the policies with a Deny that cannot be mapped. The import disables such a user.
	UnmappedDenies []string `json:"unmapped_denies,omitempty"`
}
