package transform

import "github.com/weirstream/weir/connect/plugin"

// topicNameMatches is the TopicNameMatches predicate, which matches the entire topic name against a pattern.
func topicNameMatches() plugin.Condition {
	return plugin.Condition{
		Class: predicatePrefix + "TopicNameMatches",
		Keys: []plugin.Key{{
			Name: "pattern", Required: true, Doc: "Regular expression.", Refuse: func(v string) string { return errText(compile(v)) },
		}},
		New: func(c plugin.Config) (plugin.Predicate, error) {
			regex, err := compile(c.String("pattern"))
			return func(r *plugin.Record) bool { return regex.MatchString(r.Topic) }, err
		},
	}
}
