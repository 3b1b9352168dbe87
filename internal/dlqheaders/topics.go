package dlqheaders

import "strings"

// Topic is where the dead letters of a consumer group or an application go by default.
func Topic(name string) string { return "dlq." + name }

const retrySuffix = ".retry"

// RetryTopic is the topic that one consumer group alone reads, beside those that it shares with
// others. A record that it should try again goes there, so that nobody else sees it twice. Behind
// the record's own headers are those of a [DeadLetter] that names its origin.
func RetryTopic(group string) string { return group + retrySuffix }

func isRetryTopic(topic string) bool { return strings.HasSuffix(topic, retrySuffix) }

// IsTopic says that a topic is one for dead letters, by its name: "dlq.billing" of Weir and share
// groups, "orders.DLT" and "orders-dlt" of Spring, "connect-dlq" and the like. It is strict, for what
// is done to all letters must not be done to the records of a topic such as "dlq-service.orders".
func IsTopic(name string) bool {
	if strings.HasPrefix(name, "__") || isRetryTopic(name) {
		return false
	}
	if strings.HasPrefix(name, Topic("")) {
		return true
	}
	name = strings.NewReplacer("-", ".", "_", ".").Replace(strings.ToLower(name))
	for _, word := range []string{"dlq", "dlt", "deadletter", "deadletters", "dead.letter", "dead.letters", "deadletterqueue", "dead.letter.queue"} {
		if name == word || strings.HasSuffix(name, "."+word) {
			return true
		}
	}
	return false
}
