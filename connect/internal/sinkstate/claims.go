package sinkstate

import (
	"context"
	"regexp"
	"strings"
)

// Subscription returns an expression for the topics that a connector reads, from its keys topics and topics.regex.
func Subscription(topics []string, expression string) *regexp.Regexp {
	choices := []string{expression}
	for _, topic := range topics {
		choices = append(choices, regexp.QuoteMeta(topic))
	}
	subscribed, _ := regexp.Compile("^(?:" + strings.Join(choices, "|") + ")$") // the worker has checked it
	return subscribed
}

// Claims detects that a sink has made one target of two names, for example by folding their case. The first name keeps the target.
type Claims struct {
	Store      Store          // nil outside of a worker
	Subscribed *regexp.Regexp // the topics that the connector reads

	names map[string]string // by target, the claims of this task
}

// Claim gives a target to a name, which was read from a topic. If another name has the target, it returns that name.
func (c *Claims) Claim(ctx context.Context, target, name, topic string) (other string, err error) {
	const maxNames = 10_000 // transforms can make up names
	owner, known := c.names[target]
	if !known {
		if owner, err = c.claimStored(ctx, "name of "+target, name, topic); err != nil {
			return "", err
		}
		if c.names == nil || len(c.names) >= maxNames {
			c.names = map[string]string{}
		}
		c.names[target] = owner
	}
	if owner == name {
		return "", nil
	}
	return owner, nil
}

// claimStored returns the name that has a target. A claim lapses when the configuration drops its topic, or gives that another name.
func (c *Claims) claimStored(ctx context.Context, key, name, topic string) (owner string, err error) {
	if c.Store == nil {
		return name, nil
	}
	stored, err := c.Store.Get(ctx, key)
	if err != nil {
		return "", err
	}
	ownerTopic, owner, found := strings.Cut(stored, " ")
	if found && (owner == name || ownerTopic != topic && c.Subscribed != nil && c.Subscribed.MatchString(ownerTopic)) {
		return owner, nil
	}
	return name, c.Store.Set(ctx, key, topic+" "+name)
}
