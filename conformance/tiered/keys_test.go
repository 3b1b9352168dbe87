package tiered

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/conformance/rig"
)

const (
	topicResource  = kmsg.ConfigResourceTypeTopic
	brokerResource = kmsg.ConfigResourceTypeBroker

	disabled        = "remote.storage.enable=false "
	readOnly        = "remote.log.copy.disable=true "
	deleteOnDisable = "remote.log.delete.on.disable=true "
)

// keysAtCreation tries the combinations of the keys in CreateTopics.
func keysAtCreation(s *scenario) {
	try := func(configs string) {
		s.note("["+strings.TrimSpace(configs)+"]", outcome(s.createTopic(s.newName(), configs, []int32{1}, true).ErrorCode))
	}
	for _, configs := range []string{"remote.storage.enable=TRUE", "remote.storage.enable=yes", "remote.log.copy.disable=1", "remote.log.delete.on.disable=1"} {
		try(configs)
	}
	for _, state := range []string{enabled, disabled, enabled + readOnly, disabled + readOnly, enabled + deleteOnDisable} {
		for _, policy := range []string{"delete", "compact", "compact,delete", "delete,compact", "delete,delete", ""} {
			try(state + "cleanup.policy=" + policy)
		}
	}
	for _, unit := range []string{"ms", "bytes"} {
		for _, total := range []string{"", "retention.*=-1 ", "retention.*=0 ", "retention.*=1000 "} {
			for _, local := range []string{"-3", "-2", "-1", "0", "500", "1000", "1001"} {
				for _, state := range []string{enabled, disabled, enabled + readOnly} {
					try(strings.ReplaceAll(state+total+"local.retention.*="+local, "*", unit))
				}
			}
		}
		for _, limits := range []string{"retention.*=-1", "retention.*=500", "retention.*=1000 local.retention.*=500", "local.retention.*=0"} {
			for _, lag := range []string{"-2", "-1", "0", "500", "501"} {
				for _, state := range []string{enabled, disabled} {
					try(strings.ReplaceAll(state+limits+" remote.copy.lag.*="+lag, "*", unit))
				}
			}
		}
	}
}

// keysAltered changes the keys of existing topics. In an incremental change, a key without a value is deleted, and += appends.
func keysAltered(s *scenario) {
	const unset = "remote.storage.enable "
	for before, changes := range map[string][]string{
		"":                                    {enabled, disabled, unset, enabled + readOnly, deleteOnDisable},
		"cleanup.policy=compact":              {enabled, enabled + "cleanup.policy=delete"},
		"retention.ms=1 local.retention.ms=5": {enabled, enabled + "retention.ms=5"},
		"remote.storage.enable=TRUE":          {disabled},
		enabled + readOnly:                    {disabled, disabled + deleteOnDisable, "remote.log.copy.disable=false", "local.retention.ms=5"},
		enabled + deleteOnDisable:             {"", disabled, unset, disabled + "remote.log.delete.on.disable", disabled + "remote.log.delete.on.disable=false"},
		enabled + "local.retention.ms=500":    {readOnly, readOnly + "local.retention.ms=-2", "retention.ms=499", "remote.copy.lag.ms=501"},
		enabled: {
			"", enabled, disabled, unset, deleteOnDisable, disabled + deleteOnDisable, unset + deleteOnDisable, "retention.ms=5",
			"cleanup.policy=compact", "cleanup.policy+=compact", "cleanup.policy=", disabled + deleteOnDisable + "cleanup.policy=compact",
		},
	} {
		for _, change := range changes {
			key := fmt.Sprintf("[%s] to [%s]: ", strings.TrimSpace(before), strings.TrimSpace(change))
			s.note(key+"IncrementalAlterConfigs", outcome(s.alterIncrementally(topicResource, s.create(before, 1).topic, change)))
			if strings.Count(change, "=") == len(strings.Fields(change)) && !strings.Contains(change, "+=") {
				s.note(key+"AlterConfigs", outcome(s.alter(s.create(before, 1).topic, change)))
			}
		}
	}
}

// keysDescribed notes the defaults, types and sources of the keys.
func keysDescribed(s *scenario) {
	topic := s.create(enabled).topic
	for _, key := range []string{
		"remote.storage.enable", "local.retention.ms", "local.retention.bytes", "remote.log.copy.disable", "remote.log.delete.on.disable",
		"remote.copy.lag.ms", "remote.copy.lag.bytes",
	} {
		s.note("topic "+key, s.describeKey(topicResource, topic, key))
	}
	for _, key := range []string{
		"remote.log.storage.system.enable", "log.local.retention.ms", "log.local.retention.bytes", "log.remote.copy.lag.ms", "log.remote.copy.lag.bytes",
		"remote.log.manager.task.interval.ms", "remote.log.manager.copier.thread.pool.size", "remote.log.reader.threads", "remote.fetch.max.wait.ms",
		"remote.log.manager.copy.max.bytes.per.second", "remote.log.manager.fetch.max.bytes.per.second", "remote.list.offsets.request.timeout.ms",
	} {
		s.note("broker "+key, s.describeKey(brokerResource, "1", key))
	}
}

// brokerDefaults changes the defaults of the cluster, which the rules for topics and the topics themselves must follow.
func brokerDefaults(s *scenario) {
	with := func(configs string, use func()) {
		code := s.alterIncrementally(brokerResource, "", configs)
		s.note("["+configs+"]", outcome(code))
		if code != 0 {
			return
		}
		var keys []string
		for key := range eachConfig(configs) {
			keys = append(keys, key)
		}
		s.awaitSource(keys[0], kmsg.ConfigSourceDynamicDefaultBrokerConfig)
		use()
		s.check(kerr.ErrorForCode(s.alterIncrementally(brokerResource, "", strings.Join(keys, " "))))
		s.awaitSource(keys[0], kmsg.ConfigSourceDefaultConfig)
	}
	for _, configs := range []string{
		"log.local.retention.ms=-1", "log.local.retention.ms=999999999999", "log.local.retention.ms=-3",
		"log.local.retention.bytes=2000000000 log.retention.bytes=1000000000", "log.local.retention.bytes=-1 log.retention.bytes=1000000000",
		"log.local.retention.ms=80000000 log.remote.copy.lag.ms=80000001", "log.local.retention.bytes=1000000000 log.remote.copy.lag.bytes=1000000001",
		"log.remote.copy.lag.ms=5", "remote.log.storage.system.enable=false", "remote.log.manager.task.interval.ms=1000",
		"remote.log.manager.copy.max.bytes.per.second=100000000", "remote.log.manager.fetch.max.bytes.per.second=100000000",
		"remote.fetch.max.wait.ms=600", "remote.list.offsets.request.timeout.ms=20000", "remote.log.reader.threads=11",
		"remote.log.manager.copier.thread.pool.size=11",
	} {
		with(configs, func() {})
	}
	tiered, local := s.create(enabled), s.create("")
	tiered.produce(7)
	local.produce(7)
	with("log.local.retention.bytes=1", func() {
		for _, configs := range []string{enabled + "retention.bytes=0", enabled + readOnly, enabled + "remote.copy.lag.bytes=2"} {
			s.note("["+strings.TrimSpace(configs)+"] with a default", outcome(s.createTopic(s.newName(), configs, []int32{1}, true).ErrorCode))
		}
		tiered.awaitOffload(6)
		tiered.observe("tiered topic")
		local.observe("local topic")
	})
}

// eachConfig iterates over "key=value key". The value is nil if there is none.
func eachConfig(configs string) func(yield func(string, *string) bool) {
	return func(yield func(string, *string) bool) {
		for field := range strings.FieldsSeq(configs) {
			var value *string
			key, text, ok := strings.Cut(field, "=")
			if ok {
				value = &text
			}
			if !yield(key, value) {
				return
			}
		}
	}
}

func (s *scenario) createTopic(name, configs string, replicas []int32, validateOnly bool) kmsg.CreateTopicsResponseTopic {
	s.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	for key, value := range eachConfig(configs) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics, request.ValidateOnly = []kmsg.CreateTopicsRequestTopic{topic}, validateOnly
	response, err := request.RequestWith(s.t.Context(), s.client)
	s.check(err)
	return response.Topics[0]
}

func (s *scenario) alter(topic, configs string) (code int16) {
	s.t.Helper()
	resource := kmsg.AlterConfigsRequestResource{ResourceType: topicResource, ResourceName: topic}
	for key, value := range eachConfig(configs) {
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: value})
	}
	request := kmsg.NewPtrAlterConfigsRequest()
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(s.t.Context(), s.client)
	s.check(err)
	return response.Resources[0].ErrorCode
}

func (s *scenario) alterIncrementally(kind kmsg.ConfigResourceType, name, configs string) (code int16) {
	s.t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for key, value := range eachConfig(configs) {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: strings.TrimSuffix(key, "+"), Value: value}
		if value == nil {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		} else if change.Name != key {
			change.Op = kmsg.IncrementalAlterConfigOpAppend
		}
		resource.Configs = append(resource.Configs, change)
	}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(s.t.Context(), s.client)
	s.check(err)
	return response.Resources[0].ErrorCode
}

func (s *scenario) describeKey(kind kmsg.ConfigResourceType, name, key string) string {
	s.t.Helper()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: []string{key}}}
	response, err := request.RequestWith(s.t.Context(), s.client)
	s.check(err)
	s.check(kerr.ErrorForCode(response.Resources[0].ErrorCode))
	configs := response.Resources[0].Configs
	i := slices.IndexFunc(configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == key && c.Value != nil })
	if i < 0 {
		return "missing"
	}
	return fmt.Sprint(*configs[i].Value, " ", configs[i].ConfigType, " ", configs[i].Source, " read-only ", configs[i].ReadOnly)
}

// awaitSource waits until all brokers take a key from a source.
func (s *scenario) awaitSource(key string, source kmsg.ConfigSource) {
	s.t.Helper()
	for _, n := range s.Nodes {
		rig.Wait(s.t, fmt.Sprint(key, " from ", source), func() bool {
			return strings.Contains(s.describeKey(brokerResource, fmt.Sprint(n.ID), key), " "+source.String())
		})
	}
}
