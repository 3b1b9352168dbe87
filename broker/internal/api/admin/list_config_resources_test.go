package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/admin"
)

func TestListConfigResources(t *testing.T) {
	c := newCluster(t)
	c.topic("a", 1)
	c.topic("b", 1)
	list := func(version int16, types ...int8) string {
		resp := roundTrip[*kmsg.ListConfigResourcesResponse](t, admin.ListConfigResources(c.Deps), client(), &kmsg.ListConfigResourcesRequest{Version: version, ResourceTypes: types})
		got := code(resp.ErrorCode)
		for _, r := range resp.ConfigResources {
			got += fmt.Sprintf(" %d:%s", r.Type, r.Name)
		}
		return strings.TrimSpace(got)
	}
	for _, tc := range []struct {
		version int16
		types   []int8
		want    string
	}{
		{1, nil, "2:a 2:b 4:1 8:1"},
		{1, []int8{2, 2}, "2:a 2:b"},
		{1, []int8{8}, "8:1"},
		{1, []int8{16, 32}, ""},
		{1, []int8{2, 3}, "UNSUPPORTED_VERSION"},
		{0, nil, ""}, // client metrics
	} {
		if got := list(tc.version, tc.types...); got != tc.want {
			t.Errorf("v%d %v: %q, want %q", tc.version, tc.types, got, tc.want)
		}
	}
	c.Authorizer = denyTopic("")
	if got := list(1); got != "CLUSTER_AUTHORIZATION_FAILED" {
		t.Error(got)
	}
}
