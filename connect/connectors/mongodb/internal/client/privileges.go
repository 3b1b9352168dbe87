package client

import (
	"context"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// Privileges are the permissions of the connection's user.
type Privileges struct {
	User   string // such as weir@admin; "" without a login
	grants []grant
	all    bool // the server has no access control
}

type grant struct {
	Resource struct {
		Database    *string `bson:"db"`
		Collection  *string `bson:"collection"`
		AnyResource bool    `bson:"anyResource"`
	} `bson:"resource"`
	Actions []string `bson:"actions"`
}

// Privileges asks the server for the permissions of the user.
func (c *Client) Privileges(ctx context.Context) (Privileges, error) {
	var status struct {
		AuthInfo struct {
			Users  []struct{ User, DB string } `bson:"authenticatedUsers"`
			Grants []grant                     `bson:"authenticatedUserPrivileges"`
		} `bson:"authInfo"`
	}
	if err := c.Run(ctx, "admin", bson.D{{Key: "connectionStatus", Value: 1}, {Key: "showPrivileges", Value: true}}, &status); err != nil {
		return Privileges{}, fmt.Errorf("read the user's privileges: %w", Explain(err))
	}
	p := Privileges{grants: status.AuthInfo.Grants}
	if users := status.AuthInfo.Users; len(users) > 0 {
		p.User = users[0].User + "@" + users[0].DB
	}
	// This command needs a privilege that few users have, unless access control is off.
	var line struct {
		Parsed struct{ Security bson.M }
	}
	switch err := c.Run(ctx, "admin", bson.D{{Key: "getCmdLineOpts", Value: 1}}, &line); {
	case err == nil:
		security := line.Parsed.Security
		p.all = p.User == "" || security["authorization"] != "enabled" && security["keyFile"] == nil && security["clusterAuthMode"] == nil
	case Code(err) == 0:
		return p, fmt.Errorf("read the user's privileges: %w", Explain(err))
	}
	return p, nil
}

// Missing returns the actions, such as find, that the user may not do. An empty collection or database stands for all of them.
func (p Privileges) Missing(database, collection string, actions ...string) []string {
	covers := func(granted *string, name string) bool { return granted != nil && (*granted == "" || *granted == name) }
	return slices.DeleteFunc(slices.Clone(actions), func(action string) bool {
		return p.all || slices.ContainsFunc(p.grants, func(g grant) bool {
			return (g.Resource.AnyResource || covers(g.Resource.Database, database) && covers(g.Resource.Collection, collection)) &&
				(slices.Contains(g.Actions, action) || slices.Contains(g.Actions, "anyAction"))
		})
	})
}
