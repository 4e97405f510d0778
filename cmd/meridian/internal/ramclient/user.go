package ramclient

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// User is a user as the command line shows it.
type User struct {
	Name        string `json:"user"`
	ID          string `json:"user_id"`
	Status      string `json:"status"` // Active, Inactive
	DisplayName string `json:"display_name,omitempty"`
	Comments    string `json:"comments,omitempty"`
	Created     string `json:"created"`
	// Rate limits in calls per second on each node; 0 means unlimited.
	SymmetricRate  int `json:"symmetric_rate"`
	AsymmetricRate int `json:"asymmetric_rate"`
	KeyMakingRate  int `json:"key_making_rate"`
	WriteRate      int `json:"write_rate"`

	ImportedFrom []string `json:"imported_from,omitempty"` // regions
	OriginalID   string   `json:"-"`                       // the id in the region where the user was first created
}

// HostUserComments starts the comments of a user that `region trust --create-user` has created for a host.
const HostUserComments = "Created by meridian region trust for a host of "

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

// UserResponse is the User object of RAM's responses.
type UserResponse struct {
	UserName, UserId, Status, DisplayName, Comments, CreateDate string
	SymmetricRate, AsymmetricRate, KeyMakingRate, WriteRate     int
	ImportedFrom, OriginalUserId                                string
}

// View converts the object for display.
func (u UserResponse) View() User {
	return User{
		Name:           u.UserName,
		ID:             u.UserId,
		Status:         u.Status,
		DisplayName:    u.DisplayName,
		Comments:       u.Comments,
		Created:        u.CreateDate,
		SymmetricRate:  u.SymmetricRate,
		AsymmetricRate: u.AsymmetricRate,
		KeyMakingRate:  u.KeyMakingRate,
		WriteRate:      u.WriteRate,
		OriginalID:     cmp.Or(u.OriginalUserId, u.UserId),
		ImportedFrom:   strings.FieldsFunc(u.ImportedFrom, func(r rune) bool { return r == ',' }),
	}
}

// UserPage is one page of users, in order of name.
type UserPage struct {
	Users []UserAccess
	Next  string // the first name of the next page; empty on the last page
}

// UserAccess is a user with its policies and its first few access keys.
type UserAccess struct {
	User
	Policies       []PolicyRef
	AccessKeys     []AccessKey
	AccessKeyCount int
	Withheld       []string // missing permissions that hid some data
}

// DescribeUsers fetches at most limit users with one request, starting at the name from.
func DescribeUsers(ctx context.Context, s *cli.Session, from string, limit int) (UserPage, error) {
	var body struct {
		Users struct {
			User []struct {
				UserResponse
				Policies       struct{ Policy []PolicyResponse }
				AccessKeys     struct{ AccessKey []AccessKeyResponse }
				AccessKeyCount int
				Withheld       struct{ Permission []string }
			}
		}
		Marker      string
		SilentNodes struct{ NodeId []string }
	}
	_, err := s.CallMeridian(ctx, protocol.ActionDescribeUsers, pageParams(from, limit), &body)
	page := UserPage{Next: body.Marker}
	for _, item := range body.Users.User {
		user := UserAccess{User: item.View(), AccessKeyCount: item.AccessKeyCount, Withheld: item.Withheld.Permission}
		for _, p := range item.Policies.Policy {
			user.Policies = append(user.Policies, p.View().PolicyRef)
		}
		for _, k := range item.AccessKeys.AccessKey {
			key := k.View(user.Name)
			key.UnreachableNodes = body.SilentNodes.NodeId
			user.AccessKeys = append(user.AccessKeys, key)
		}
		page.Users = append(page.Users, user)
	}
	return page, err
}

// pageParams returns the paging parameters of RAM's lists. An empty marker means the first page.
func pageParams(marker string, limit int) map[string]string {
	params := map[string]string{"MaxItems": strconv.Itoa(limit)}
	if marker != "" {
		params["Marker"] = marker
	}
	return params
}
