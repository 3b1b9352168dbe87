package metadata

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/security/acl"
)

// CreateACLs adds ACLs. Each succeeds or fails independently, and one that exists already succeeds.
type CreateACLs struct {
	ACLs []acl.Binding `json:"acls"`
}

// DeleteACLs removes ACLs. The item of one that does not exist is RESOURCE_NOT_FOUND. The command names ACLs and not
// filters, so that the log shows what was removed.
type DeleteACLs struct {
	ACLs []acl.Binding `json:"acls"`
}

func (CreateACLs) kind() string { return "create_acls" }
func (DeleteACLs) kind() string { return "delete_acls" }

func (CreateACLs) level() int16 { return LevelSecurity }
func (DeleteACLs) level() int16 { return LevelSecurity }

// ACLs returns the cluster's ACLs.
func (i *Image) ACLs() *acl.Set { return &i.acls }

func (c CreateACLs) apply(img *Image, _ int64) (*Image, Result) {
	next := *img
	return &next, each(c.ACLs, func(b acl.Binding) (err error) {
		if next.acls, err = next.acls.With(b); err != nil {
			return Refuse(kerr.InvalidRequest, "%v", err)
		}
		return nil
	})
}

func (c DeleteACLs) apply(img *Image, _ int64) (*Image, Result) {
	next := *img
	return &next, each(c.ACLs, func(b acl.Binding) error {
		var found bool
		if next.acls, found = next.acls.Without(b); !found {
			return Refuse(kerr.ResourceNotFound, "the ACL does not exist")
		}
		return nil
	})
}

// restoreACLs adds the ACLs of a snapshot to a new image.
func (i *Image) restoreACLs(acls []acl.Binding) (err error) {
	for _, b := range acls {
		if i.acls, err = i.acls.With(b); err != nil {
			return fmt.Errorf("%w: %w", ErrSnapshot, err)
		}
	}
	return nil
}
