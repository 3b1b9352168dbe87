package admin

import (
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/config/groupconfig"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/config"
)

// maxGroupID is the longest string that a key in __consumer_offsets can hold.
const maxGroupID = 1<<15 - 1

// resolveGroup is resolveResource for a group. The group need not exist: its configs decide where it starts.
func (d *Deps) resolveGroup(s *route.Session, name string, op route.Operation) (metadata.Resource, *config.Set, error) {
	if err := route.AuthorizeGroup(d.Authorizer, s, op, name); err != nil {
		return metadata.Resource{}, nil, err
	}
	if name == "" || len(name) > maxGroupID || !utf8.ValidString(name) {
		return metadata.Resource{}, nil, metadata.Refuse(kerr.InvalidRequest, "the group id must be text of 1 to %d bytes", maxGroupID)
	}
	keys, err := d.GroupKeys()
	return metadata.Resource{Type: metadata.GroupResource, Name: name}, keys, err
}

// checkGroupConfigs validates the effect that a change to a group or a broker has on groups.
func (d *Deps) checkGroupConfigs(s *route.Session, img *metadata.Image, c metadata.ConfigChange, after map[string]string) error {
	if c.Resource.Type == metadata.TopicResource {
		return nil
	}
	if err := img.CheckLevel(metadata.SetConfigs{Changes: []metadata.ConfigChange{c}}); err != nil {
		return err // for this resource alone; the proposal would fail for all
	}
	set := map[string]string{}
	for _, op := range c.Ops {
		if value, ok := after[op.Key]; ok {
			set[op.Key] = value
		}
	}
	if c.Resource.Type == metadata.BrokerResource {
		after = set // earlier releases stored values without these checks, which must not block other changes
	}
	if err := groupconfig.NewResolver(d.Static).Check(after); err != nil {
		return metadata.Refuse(kerr.InvalidConfig, "%s", err)
	}
	topic := strings.TrimSpace(after[groupconfig.DeadLetterTopic])
	startsCopying := strings.EqualFold(strings.TrimSpace(set[groupconfig.DeadLetterCopy]), "true")
	if topic != "" && (startsCopying || set[groupconfig.DeadLetterTopic] != "") {
		return d.checkDeadLetterTopic(s, img, c.Resource.Name, topic)
	}
	return nil
}

// checkDeadLetterTopic checks that a session may send a group's dead letters to a topic. The broker writes them without
// a principal, so the session needs the ACLs to consume in the group and to write them itself. Otherwise AlterConfigs on
// any group would allow writing to the dead-letter topic of every other.
func (d *Deps) checkDeadLetterTopic(s *route.Session, img *metadata.Image, group, topic string) error {
	_, exists := img.Topic(topic)
	switch prefix := d.brokerText(img, groupconfig.DeadLetterPrefix); {
	case !strings.HasPrefix(topic, prefix):
		return metadata.Refuse(kerr.InvalidConfig, "%s must start with %q, the broker's %s",
			groupconfig.DeadLetterTopic, prefix, groupconfig.DeadLetterPrefix)
	case route.AuthorizeGroup(d.Authorizer, s, route.Read, group) != nil:
		return metadata.Refuse(kerr.GroupAuthorizationFailed, "configuring dead letters requires Read on the group")
	case route.AuthorizeTopic(d.Authorizer, s, route.Write, topic) != nil:
		return metadata.Refuse(kerr.TopicAuthorizationFailed, "sending dead letters to topic %s requires Write on it", topic)
	case !exists && d.brokerBool(img, groupconfig.DeadLetterAutoCreate) &&
		!d.Authorizer.Allows(s, route.Create, route.Cluster, route.ClusterName) && route.AuthorizeTopic(d.Authorizer, s, route.Create, topic) != nil:
		return metadata.Refuse(kerr.TopicAuthorizationFailed, "topic %s does not exist, and creating it requires Create", topic)
	}
	return nil
}
