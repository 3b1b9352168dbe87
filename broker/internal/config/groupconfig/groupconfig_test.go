package groupconfig

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/broker/internal/group/settings"
	"github.com/weirstream/weir/internal/config"
)

func TestDefaultsAreKafkas(t *testing.T) {
	if diff := cmp.Diff(settings.Default(), NewResolver(nil).Settings(config.Scopes{}, nil)); diff != "" {
		t.Error(diff)
	}
}

func TestGroupOverridesBroker(t *testing.T) {
	r := NewResolver(map[string]string{
		"group.consumer.heartbeat.interval.ms": "100", "group.share.session.timeout.ms": "9000", "group.share.max.size": "7",
		assignorsKey: "org.apache.kafka.coordinator.group.assignor.RangeAssignor", migrationKey: "UPGRADE", protocolsKey: "classic",
	})
	broker := config.Scopes{
		BrokerDefault: map[string]string{"group.consumer.assignment.interval.ms": "1", "group.share.assignment.interval.ms": "2"},
		Broker:        map[string]string{"group.consumer.assignment.interval.ms": "3"},
	}
	group := map[string]string{
		"share.assignment.interval.ms": "4", "share.heartbeat.interval.ms": "10000", "share.record.lock.duration.ms": "1000",
		"share.delivery.count.limit": " 3", "share.partition.max.record.locks": "9999", "share.auto.offset.reset": "by_duration:PT1H",
		"share.isolation.level": "read_committed", "share.renew.acknowledge.enable": "false", DeadLetterTopic: "dlq.g", DeadLetterCopy: "TRUE",
	}
	want := settings.Default()
	want.Assignors, want.Downgrade, want.ConsumerDisabled = []string{"range"}, false, true
	want.Consumer.HeartbeatInterval, want.Consumer.AssignmentInterval = millis(100), millis(3)
	want.Share = settings.Membership{SessionTimeout: millis(9000), HeartbeatInterval: millis(3000), AssignmentInterval: millis(4), MaxSize: 7}
	want.Delivery = settings.Delivery{
		LockDuration: 15 * time.Second, Limit: 3, MaxLocks: 4000, ReadCommitted: true,
		Reset: settings.ResetByDuration, ResetAge: time.Hour, DeadLetterTopic: "dlq.g", CopyRecord: true,
	}
	if diff := cmp.Diff(want, r.Settings(broker, group)); diff != "" {
		t.Error(diff)
	}
	if n := testing.AllocsPerRun(10, func() { r.Settings(broker, group) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestUnusableStaticValuesAreReplaced(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"group.share.delivery.count.limit", "100000", "10"},
		{"share.coordinator.state.topic.num.partitions", "0", "1"},
		{"group.consumer.min.session.timeout.ms", "70000", "60000"},
		{"group.share.heartbeat.interval.ms", "45000", "15000"},
		{assignorsKey, "com.example.Assignor,range", "range"},
		{assignorsKey, "", "uniform,range"},
		{migrationKey, "off", "disabled"},
	} {
		corrected, problems := Correct(map[string]string{c.key: c.value})
		if _, again := Correct(corrected); corrected[c.key] != c.want || len(problems) != 1 || len(again) > 0 {
			t.Errorf("%+v: %v, %v, then %v", c, corrected, problems, again)
		}
	}
}

func TestResetDurations(t *testing.T) {
	const invalid = -1
	for text, want := range map[string]time.Duration{
		"P1DT2H3M4.5S": 26*time.Hour + 184500*time.Millisecond, "pt0s": 0, "PT1H-30M": 30 * time.Minute, "P999999999D": maxResetAge,
		"": invalid, "P": invalid, "P1DT": invalid, "1h": invalid, "P1M": invalid, "PT1.5H": invalid, "PT1S1H": invalid,
		"-PT1H": invalid, "PT-1H": invalid, "PT1E3S": invalid, "PTS": invalid, "PT1": invalid,
	} {
		if _, got, ok := parseReset("by_duration:" + text); ok != (want != invalid) || ok && got != want {
			t.Errorf("%q: %v, %v", text, got, ok)
		}
	}
}
