package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACL is an ACL binding.
type ACL struct {
	Resource   kmsg.ACLResourceType        `json:"resource"`
	Name       string                      `json:"name"`
	Pattern    kmsg.ACLResourcePatternType `json:"pattern"`
	Principal  string                      `json:"principal"`
	Host       string                      `json:"host"`
	Operation  kmsg.ACLOperation           `json:"operation"`
	Permission kmsg.ACLPermissionType      `json:"permission"`
}

// DescribeACLs returns all ACLs of a cluster.
func DescribeACLs(ctx context.Context, cl *kgo.Client) (map[ACL]bool, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = ErrorOf(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, fmt.Errorf("describe ACLs: %w", err)
	}
	all := map[ACL]bool{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			all[ACL{
				Resource: r.ResourceType, Name: r.ResourceName, Pattern: r.ResourcePatternType,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType,
			}] = true
		}
	}
	return all, nil
}

const aclsPerRequest = 1000

// CreateACLs creates those that deny first, so that no moment allows more than all of them do.
func CreateACLs(ctx context.Context, cl *kgo.Client, acls []ACL) error {
	slices.SortFunc(acls, func(a, b ACL) int { return cmp.Compare(a.Permission, b.Permission) })
	for some := range slices.Chunk(acls, aclsPerRequest) {
		req := kmsg.NewPtrCreateACLsRequest()
		for _, a := range some {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: a.Resource, ResourceName: a.Name, ResourcePatternType: a.Pattern,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		resp, err := req.RequestWith(ctx, cl)
		for i := 0; err == nil && i < len(resp.Results); i++ {
			err = ErrorOf(resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("create ACLs: %w", err)
		}
	}
	return nil
}

// DeleteACLs deletes those that deny last.
func DeleteACLs(ctx context.Context, cl *kgo.Client, acls []ACL) error {
	slices.SortFunc(acls, func(a, b ACL) int { return cmp.Compare(b.Permission, a.Permission) })
	for some := range slices.Chunk(acls, aclsPerRequest) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for _, a := range some {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: a.Resource, ResourceName: &a.Name, ResourcePatternType: a.Pattern,
				Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		resp, err := req.RequestWith(ctx, cl)
		for i := 0; err == nil && i < len(resp.Results); i++ {
			err = ErrorOf(resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("delete ACLs: %w", err)
		}
	}
	return nil
}
