package stall

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
)

// Subscription is the input of a sink: topics, or a regular expression for their whole names.
type Subscription struct {
	Topics []string
	Regex  string
}

// SubscriptionOf returns the subscription in a sink's configuration.
func SubscriptionOf(values map[string]string) Subscription {
	return Subscription{config.SplitList(values["topics"]), values["topics.regex"]}
}

// Check returns the topics that exist, and a cause that has a text if some are missing. It lists all topics of the cluster only
// for a suggestion, or for a regular expression that has none left of the topics that it matched before.
func (s Subscription) Check(ctx context.Context, cl *kgo.Client, before []string) (found []string, _ Cause, _ error) {
	if s.Regex != "" {
		return s.checkRegex(ctx, cl, before)
	}
	found, missing, err := describe(ctx, cl, append([]string{}, s.Topics...))
	if err != nil || len(missing) == 0 {
		return found, Cause{Kind: MissingSource}, err
	}
	all, _, err := describe(ctx, cl, nil)
	return found, Cause{
		Kind: MissingSource, Text: Explain(missing, suggestions(all, missing[0]), "topic %s does not exist"),
		Partial: len(missing) < len(s.Topics),
		Advice:  "Correct topics in the connector's configuration, or create the topic. The sink reads it once it exists.",
	}, err
}

func (s Subscription) checkRegex(ctx context.Context, cl *kgo.Client, before []string) (found []string, none Cause, err error) {
	none.Kind = MissingSource
	if len(before) > 0 {
		if found, _, err = describe(ctx, cl, before); err != nil || len(found) > 0 {
			return found, none, err
		}
	}
	re, err := regexp.Compile("^(?:" + s.Regex + ")$")
	if err != nil {
		return nil, none, fmt.Errorf("topics.regex: %w", err)
	}
	all, _, err := describe(ctx, cl, nil)
	found = slices.DeleteFunc(slices.Clone(all), func(topic string) bool { return !re.MatchString(topic) })
	if err != nil || len(found) > 0 {
		return found, none, err
	}
	return nil, Cause{
		Kind: MissingSource, Text: Explain([]string{s.Regex}, suggestions(all, s.Regex), "no topic matches topics.regex=%s"),
		Advice: "The expression must match the whole name of a topic that the sink's user may describe.",
	}, nil
}

// describe sorts topics, into those that exist and those that do not. A topic that the user may not describe is in neither list.
// If names is nil, it takes those that a consumer matches an expression against: all but the broker's own.
func describe(ctx context.Context, cl *kgo.Client, names []string) (found, missing []string, _ error) {
	topics, err := kafka.DescribeTopics(ctx, cl, names)
	if err != nil {
		return nil, nil, fmt.Errorf("describe the topics: %w", err)
	}
	for i := range topics {
		switch t := &topics[i]; {
		case t.Topic == nil, names == nil && t.IsInternal:
		case kafka.Exists(t):
			found = append(found, *t.Topic)
		case t.ErrorCode == kerr.UnknownTopicOrPartition.Code, t.ErrorCode == kerr.InvalidTopicException.Code:
			missing = append(missing, *t.Topic)
		}
	}
	slices.Sort(found)
	slices.Sort(missing)
	return found, missing, nil
}

// suggestions omits the topics of components, unless the name that was not found looks like one.
func suggestions(topics []string, name string) []string {
	return slices.DeleteFunc(topics, func(topic string) bool { return strings.HasPrefix(topic, "__") && !strings.HasPrefix(name, "_") })
}

// Explain formats the first few missing names or expressions, each with the known name that it probably stands for.
func Explain(missing, known []string, format string) string {
	const most = 3
	var texts []string
	for _, name := range missing[:min(len(missing), most)] {
		text := fmt.Sprintf(format, name)
		if hint := config.DidYouMean(strings.ReplaceAll(name, `\`, ""), known); hint != "" {
			text += " (" + hint + ")"
		}
		texts = append(texts, text)
	}
	if more := len(missing) - most; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, "; ")
}
