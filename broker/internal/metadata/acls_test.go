package metadata_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/security/acl"
)

func readACL(p acl.Permission) acl.Binding {
	return acl.Binding{
		Resource:  acl.Resource{Type: acl.Topic, Pattern: acl.Literal, Name: "t"},
		Principal: "User:a", Host: "*", Operation: acl.Read, Permission: p,
	}
}

func TestDeletingOneACLKeepsTheOthers(t *testing.T) {
	t.Parallel()
	c, allow, deny := upgraded(t, 1), readACL(acl.Allow), readACL(acl.Deny)
	c.must(metadata.CreateACLs{ACLs: []acl.Binding{allow, deny, allow}})
	c.refuses(metadata.CreateACLs{ACLs: []acl.Binding{{}}}, kerr.InvalidRequest, "resource type")
	c.must(metadata.DeleteACLs{ACLs: []acl.Binding{allow}})
	c.refuses(metadata.DeleteACLs{ACLs: []acl.Binding{allow}}, kerr.ResourceNotFound, "does not exist")
	if got := c.img.ACLs().Select(acl.Everything()); !slices.Equal(got, []acl.Binding{deny}) {
		t.Errorf("the image has %v", got)
	}
	data, err := metadata.Snapshot(c.img)
	if err != nil {
		t.Fatal(err)
	}
	data = bytes.Replace(data, []byte(`"permission":2`), []byte(`"permission":9`), 1)
	if _, err := metadata.Restore(data); !errors.Is(err, metadata.ErrSnapshot) {
		t.Errorf("a snapshot with an invalid ACL: %v", err)
	}
}

func TestACLsNeedTheirLevel(t *testing.T) {
	t.Parallel()
	c := newCluster(t, metadata.Level, metadata.LevelRestored)
	c.refuses(metadata.CreateACLs{ACLs: []acl.Binding{readACL(acl.Allow)}}, kerr.UnsupportedVersion, "upgrade broker 2")
}
