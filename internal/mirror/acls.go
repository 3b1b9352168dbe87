package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/admin/mirrorstate"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/logcopy"
)

type aclSet = map[mirrorstate.ACL]bool

// followACLs copies ACLs until ctx is done.
func (j *job) followACLs(ctx context.Context, own aclSet) {
	for interval := time.Second / 2; env.Sleep(ctx, j.clock, interval); interval = configInterval {
		requests, cancel := context.WithTimeout(ctx, requestTimeout)
		j.report(ctx, "ACLs", j.syncACLs(requests, own))
		cancel()
	}
}

// syncACLs creates the source's ACLs that apply to the mirror, and deletes those that it has created and the source no longer has.
// An ACL is recorded in own before it is created, so that no crash can leave a permission behind that the source has revoked.
func (j *job) syncACLs(ctx context.Context, own aclSet) error {
	source, err := describeACLs(ctx, j.source)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return fmt.Errorf("source: %w; to copy ACLs, the mirror's user there needs Describe on the cluster", err)
	} else if err != nil {
		return inSource(err)
	}
	target, err := describeACLs(ctx, j.target)
	if err != nil {
		return inTarget(err)
	}
	var missing, revoked []mirrorstate.ACL
	topics := j.mirroredTopics()
	for a := range source {
		if !target[a] && j.followsACL(a, topics) {
			missing = append(missing, a)
		}
	}
	for a := range own {
		if !source[a] {
			revoked = append(revoked, a)
		}
	}
	if err := j.setOwned(ctx, own, missing, true); err != nil {
		return err
	}
	if err := errors.Join(j.createACLs(ctx, missing), j.deleteACLs(ctx, revoked)); err != nil {
		return inTarget(err)
	}
	return j.setOwned(ctx, own, revoked, false)
}

func (j *job) mirroredTopics() (names []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for name, t := range j.topics {
		if t.following {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// followsACL reports whether the clients that move with the mirror may need an ACL. Those on the cluster stay behind, because they
// are for its operators. topics is sorted.
func (j *job) followsACL(a mirrorstate.ACL, topics []string) bool {
	prefixed := a.Pattern == kmsg.ACLResourcePatternTypePrefixed
	switch a.Resource {
	case kmsg.ACLResourceTypeTopic:
		at, found := slices.BinarySearch(topics, a.Name)
		return found || !prefixed && a.Name == "*" || prefixed && at < len(topics) && strings.HasPrefix(topics[at], a.Name)
	case kmsg.ACLResourceTypeGroup:
		return prefixed || a.Name == "*" || j.selection.Group(a.Name)
	case kmsg.ACLResourceTypeCluster:
		return a.Operation == kmsg.ACLOperationIdempotentWrite
	default:
		return a.Resource == kmsg.ACLResourceTypeTransactionalId
	}
}

func (j *job) setOwned(ctx context.Context, own aclSet, acls []mirrorstate.ACL, owned bool) error {
	var changes []mirrorstate.Change
	for _, a := range acls {
		if own[a] != owned {
			changes = append(changes, j.def.PutACL(a, owned))
		}
	}
	if err := j.store.Write(ctx, changes...); err != nil {
		return err
	}
	for _, a := range acls {
		if own[a] = true; !owned {
			delete(own, a)
		}
	}
	return nil
}

func describeACLs(ctx context.Context, e endpoint) (aclSet, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, e.cl)
	if err == nil {
		err = logcopy.ErrorOf(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, fmt.Errorf("describe ACLs: %w", err)
	}
	all := aclSet{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			all[mirrorstate.ACL{
				Resource: r.ResourceType, Name: r.ResourceName, Pattern: r.ResourcePatternType,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType,
			}] = true
		}
	}
	return all, nil
}

const aclsPerRequest = 1000

// createACLs creates those that deny first, so that no moment allows more than the source does.
func (j *job) createACLs(ctx context.Context, acls []mirrorstate.ACL) error {
	slices.SortFunc(acls, func(a, b mirrorstate.ACL) int { return cmp.Compare(a.Permission, b.Permission) })
	for some := range slices.Chunk(acls, aclsPerRequest) {
		req := kmsg.NewPtrCreateACLsRequest()
		for _, a := range some {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: a.Resource, ResourceName: a.Name, ResourcePatternType: a.Pattern,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		resp, err := req.RequestWith(ctx, j.target.cl)
		for i := 0; err == nil && i < len(resp.Results); i++ {
			err = logcopy.ErrorOf(resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("create ACLs: %w", err)
		}
	}
	return nil
}

// deleteACLs deletes those that deny last.
func (j *job) deleteACLs(ctx context.Context, acls []mirrorstate.ACL) error {
	slices.SortFunc(acls, func(a, b mirrorstate.ACL) int { return cmp.Compare(b.Permission, a.Permission) })
	for some := range slices.Chunk(acls, aclsPerRequest) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for _, a := range some {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: a.Resource, ResourceName: &a.Name, ResourcePatternType: a.Pattern,
				Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		resp, err := req.RequestWith(ctx, j.target.cl)
		for i := 0; err == nil && i < len(resp.Results); i++ {
			err = logcopy.ErrorOf(resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("delete ACLs: %w", err)
		}
	}
	return nil
}
