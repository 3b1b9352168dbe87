package admin

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
)

// ListConfigResources handles key 74, versions 0 and 1 (KIP-714; v1 types other than client metrics, KIP-1142).
// Kafka lists groups and client metrics only if they have configs, which they never do in Weir.
func ListConfigResources(d Deps) route.Route {
	return route.New(0, 1, func(
		_ context.Context, s *route.Session, req *kmsg.ListConfigResourcesRequest, resp *kmsg.ListConfigResourcesResponse,
	) *route.Pending {
		resp.ConfigResources = []kmsg.ListConfigResourcesResponseConfigResource{}
		if err := route.AuthorizeCluster(d.Authorizer, s, route.DescribeConfigs); err != nil {
			resp.ErrorCode = route.Code(err)
			return nil
		}
		if req.Version == 0 {
			return nil
		}
		for _, t := range req.ResourceTypes {
			if !slices.Contains(configResourceTypes(), kmsg.ConfigResourceType(t)) {
				resp.ErrorCode = kerr.UnsupportedVersion.Code
				return nil
			}
		}
		add := func(t kmsg.ConfigResourceType, name string) {
			r := kmsg.NewListConfigResourcesResponseConfigResource()
			r.Type, r.Name = int8(t), name
			resp.ConfigResources = append(resp.ConfigResources, r)
		}
		img := d.Image()
		for _, t := range configResourceTypes() {
			if len(req.ResourceTypes) > 0 && !slices.Contains(req.ResourceTypes, int8(t)) {
				continue
			}
			switch t { //nolint:exhaustive // other types have no resources to list
			case kmsg.ConfigResourceTypeTopic:
				for _, topic := range img.Topics() {
					add(t, topic.Name)
				}
			case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
				for i := range img.Brokers() {
					add(t, strconv.Itoa(int(img.Brokers()[i].ID)))
				}
			}
		}
		return nil
	})
}

// configResourceTypes returns the resource types that a request may list.
func configResourceTypes() []kmsg.ConfigResourceType {
	return []kmsg.ConfigResourceType{
		kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger,
		kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig,
	}
}
