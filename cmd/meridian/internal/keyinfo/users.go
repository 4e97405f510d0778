package keyinfo

import (
	"context"
	"strconv"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// Users lists the users who have a permission on a key.
type Users struct {
	Users    []User // the first ones by name
	Total    int
	Withheld []string // missing permissions, because of which users may be left out
}

// User is a user with its permissions on one key.
type User struct {
	Name   string
	Status string // Active, Inactive
	Grants []Grant
}

// Grant is a set of permissions that hold under the same condition.
type Grant struct {
	Permissions []string
	Condition   string // empty if they always hold
}

// FetchUsers makes the region evaluate all policies for a key, and returns at most limit users.
func FetchUsers(ctx context.Context, s *cli.Session, id string, limit int) (Users, error) {
	type grant struct {
		Actions   struct{ Action []string }
		Condition string
	}
	var body struct {
		Users struct {
			User []struct {
				UserName, Status string
				Grants           struct{ Grant []grant }
			}
		}
		TotalCount int
		Withheld   struct{ Permission []string }
	}
	params := map[string]string{"KeyId": id, "MaxItems": strconv.Itoa(limit)}
	_, err := s.CallMeridian(ctx, protocol.ActionListKeyUsers, params, &body)
	all := Users{Total: body.TotalCount, Withheld: body.Withheld.Permission}
	for _, item := range body.Users.User {
		user := User{Name: item.UserName, Status: item.Status}
		for _, g := range item.Grants.Grant {
			user.Grants = append(user.Grants, Grant{Permissions: g.Actions.Action, Condition: g.Condition})
		}
		all.Users = append(all.Users, user)
	}
	return all, err
}
