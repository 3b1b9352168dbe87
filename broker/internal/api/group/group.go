// Package group handles the consumer group APIs, one per file. The handlers validate requests and convert them to
// events. The group state machine (broker/internal/group) processes the events on the group's __consumer_offsets
// partition.
package group

import (
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/coordinator"
	"github.com/weirstream/weir/broker/internal/metadata"
)

// Coordinator is the group coordinator. coordinator.Runtime implements it.
type Coordinator interface {
	Partition(key string) int32
	Partitions() int32
	Submit(partition int32, event any, done coordinator.Done)
	Query(partition int32, event any) (any, error)
}

// Images returns the current metadata image. It does not block.
type Images func() *metadata.Image

// submit sends an event to a group's coordinator and calls then with the reply. If the reply has no value, v is the
// zero value.
func submit[V any](c Coordinator, group string, event any, then func(v V, err error)) {
	submitTo(c, c.Partition(group), event, then)
}

func submitTo[V any](c Coordinator, partition int32, event any, then func(v V, err error)) {
	c.Submit(partition, event, func(value any, err error) { then(as[V](value), err) })
}

func as[V any](value any) V {
	if v, ok := value.(V); ok {
		return v
	}
	var none V
	return none
}

// checkGroup checks that the session is authorized to read the group and that the group id is valid.
func checkGroup(a route.Authorizer, s *route.Session, group string) error {
	if err := route.AuthorizeGroup(a, s, route.Read, group); err != nil {
		return err
	}
	if group == "" {
		return kerr.InvalidGroupID
	}
	return checkUTF8(group)
}

// checkUTF8 rejects a group id that is not valid UTF-8, because the id is stored and displayed.
func checkUTF8(group string) error {
	if !utf8.ValidString(group) {
		return kerr.InvalidGroupID
	}
	return nil
}

// resolve looks up a requested topic by name or by id, and authorizes op on it.
func resolve(
	a route.Authorizer, s *route.Session, op route.Operation, i *metadata.Image, name string, id metadata.ID, byID bool,
) (*metadata.Topic, error) {
	if byID {
		t, ok := i.TopicByID(id)
		if !ok {
			return nil, kerr.UnknownTopicID
		}
		return t, route.AuthorizeTopic(a, s, op, t.Name)
	}
	if err := route.AuthorizeTopic(a, s, op, name); err != nil {
		return nil, err
	}
	t, ok := i.Topic(name)
	if !ok {
		return nil, kerr.UnknownTopicOrPartition
	}
	return t, nil
}

func hasPartition(t *metadata.Topic, partition int32) bool {
	return partition >= 0 && int(partition) < len(t.Partitions)
}
