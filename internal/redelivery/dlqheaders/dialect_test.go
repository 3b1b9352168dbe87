package dlqheaders

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestRetryTopicsAndPoisonQueues reads the headers in the order and encoding in which Spring and Watermill write them.
func TestRetryTopicsAndPoisonQueues(t *testing.T) {
	t.Parallel()
	hop := func(topic string, partition, attempts byte) []Header {
		return headers("kafka_original-topic", topic, "kafka_original-partition", "\x00\x00\x00"+string(partition),
			"kafka_original-offset", "\x00\x00\x00\x00\x00\x00\x01\x00", "kafka_dlt-original-consumer-group", "of "+topic,
			"kafka_exception-fqcn", "Wrapper", "kafka_exception-cause-fqcn", "Cause", "kafka_exception-message", "in "+topic,
			"retry_topic-original-timestamp", "\x01\x8b\xcf\xe5\x68\x00", "retry_topic-attempts", "\x00\x00\x00"+string(attempts),
			"retry_topic-backoff-timestamp", "\x01\x8b\xcf\xe5\x68\x00")
	}
	spring := func(message string, attempts int32) DeadLetter {
		return DeadLetter{
			Origin: Origin{Topic: "orders", Partition: 3, Offset: 256, Timestamp: -1}, Component: "of orders", Attempts: attempts,
			Error: Error{Class: "Cause", Message: message},
		}
	}
	for name, c := range map[string]struct {
		headers []Header
		dialect string
		want    DeadLetter
	}{
		"one hop":            {hop("orders", 3, 2), "spring", spring("in orders", 2)},
		"appended headers":   {slices.Concat(hop("orders", 3, 2), hop("orders-retry", 0, 3)), "spring", spring("in orders-retry", 3)},
		"attempts in a byte": {append(hop("orders", 3, 2), Header{"retry_topic-attempts", []byte{4}}), "spring", spring("in orders", 4)},
		"watermill": {
			headers("reason_poisoned", "no stock", "topic_poisoned", "orders", "handler_poisoned", "bill", "subscriber_poisoned", "kafka"),
			"watermill",
			DeadLetter{Origin: Origin{"orders", -1, -1, -1, ""}, Component: "bill", Operator: "kafka", Error: Error{Message: "no stock"}},
		},
	} {
		own := headers("trace", "1")
		all := slices.Concat(own, c.headers)
		l, d, _ := Read(all)
		if diff := cmp.Diff(c.want, l) + cmp.Diff(c.dialect, d.String()) + cmp.Diff(own, Original(all)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if edited, _, _ := Read(Edit(all, own, 1, [10]byte{})); edited.Origin != l.Origin || edited.Error != l.Error {
			t.Errorf("%s: after an edit it is %+v", name, edited)
		}
		if diff := cmp.Diff(own, Original(Edit(all, own, 1, [10]byte{}))); diff != "" {
			t.Errorf("%s: after an edit: %s", name, diff)
		}
		// If a consumer of such a topic fails, these headers are part of its original record.
		inherited := slices.DeleteFunc(all, func(h Header) bool { return h.Key == springGroup || h.Key == springAttempts })
		reader := DeadLetter{Origin: Origin{Topic: "orders-dlt"}}
		if diff := cmp.Diff(inherited, Original(reader.Append(slices.Clip(inherited), Connect))); diff != "" {
			t.Errorf("%s: in the dead letter of a consumer: %s", name, diff)
		}
	}
}

func TestTitles(t *testing.T) {
	t.Parallel()
	for e, want := range map[Error][2]string{
		{Class: "*errors.errorString", Message: "no stock"}: {"no stock", ""},
		{Class: "*fmt.wrapError", Message: "\none\r\ntwo"}:  {"one", ""},
		{Class: "*errors.fundamental"}:                      {"no reason given", ""},
		{Class: "*errors.StatusError", Message: "gone"}:     {"gone", "*errors.StatusError"},
		{Class: "java.lang.NullPointerException"}:           {"java.lang.NullPointerException", "java.lang.NullPointerException"},
	} {
		if got := [2]string{e.Title(), e.Type()}; got != want {
			t.Errorf("%+v: %q, want %q", e, got, want)
		}
	}
}
