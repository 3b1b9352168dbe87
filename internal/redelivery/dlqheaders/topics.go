package dlqheaders

import "strings"

// Topic returns the default dead-letter topic of a consumer group or an application.
func Topic(name string) string { return "dlq." + name }

const retrySuffix = ".retry"

// RetryTopic returns the topic that only the given consumer group reads, in addition to its shared topics. Records
// for that group to retry go there, so that no other group sees duplicates. Each record's own headers are followed by
// [DeadLetter] headers that give its origin.
func RetryTopic(group string) string { return group + retrySuffix }

func isRetryTopic(topic string) bool { return strings.HasSuffix(topic, retrySuffix) }

// IsTopic reports whether a name looks like a dead-letter topic: "dlq.billing" (Weir, share groups), "orders.DLT" or
// "orders-dlt" (Spring), "connect-dlq", and so on. It is strict, because operations on all dead letters must not
// touch a topic such as "dlq-service.orders".
func IsTopic(name string) bool {
	if strings.HasPrefix(name, "__") || isRetryTopic(name) {
		return false
	}
	if strings.HasPrefix(name, Topic("")) {
		return true
	}
	name = strings.NewReplacer("-", ".", "_", ".").Replace(strings.ToLower(name))
	for _, word := range []string{
		"dlq", "dlt", "deadletter", "deadletters", "dead.letter", "dead.letters", "deadletterqueue", "dead.letter.queue",
	} {
		if name == word || strings.HasSuffix(name, "."+word) {
			return true
		}
	}
	return false
}
