package topology

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	numbered    = regexp.MustCompile(`(KSTREAM|KTABLE|-STATE-STORE)[A-Z-]*-\d{10}`)
	joinStore   = regexp.MustCompile(`^KSTREAM-(JOINTHIS|OUTERTHIS|JOINOTHER|OUTEROTHER|OUTERSHARED)-(\d{10})(?:-store)?$`)
	joinSuffix  = regexp.MustCompile(`((-outer)?-(this|other)|-(left|outer)-shared)-join-store$`)
	foreignName = regexp.MustCompile(`^KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|STATE-STORE|RESPONSE)-(\d{10})(?:-topic|-versions)?$`)
	storePart   = regexp.MustCompile(`-(members|rows|combined)$`)
	secondStore = regexp.MustCompile(` \((members|members of rows|ranked rows)\)$`) // its kind
	foreignPart = regexp.MustCompile(`-subscription-(store|store-versions|registration-topic|response-topic)$`)

	internalSuffix = regexp.MustCompile(`-(changelog|repartition|subscription-(registration|response)-topic)$`)
	foreignTopic   = regexp.MustCompile(`-KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d{10}-topic$`)
)

// LooksGenerated reports whether a name has the form of a generated name.
func LooksGenerated(name string) bool { return numbered.MatchString(name) }

// LooksInternal reports whether topic is named like a changelog or repartition topic of an application.
func LooksInternal(app, topic string) bool {
	rest, ok := strings.CutPrefix(topic, app)
	return ok && strings.HasPrefix(rest, "-") && (internalSuffix.MatchString(rest) || foreignTopic.MatchString(rest))
}

// TrimInternalSuffix removes an ending such as -changelog from the name of a topic.
func TrimInternalSuffix(topic string) string { return internalSuffix.ReplaceAllString(topic, "") }

// JoinStore parses the generated name of a stream-stream join store. It returns which store it is (0 left, 1 right,
// 2 unmatched records) and the number of the join.
func JoinStore(name string) (store, number int, ok bool) {
	m := joinStore.FindStringSubmatch(name)
	if m == nil {
		return 0, 0, false
	}
	number, err := strconv.Atoi(m[2])
	switch {
	case strings.HasSuffix(m[1], "OTHER"):
		store, number = 1, number-1
	case m[1] == "OUTERSHARED":
		store = 2
	}
	return store, number, err == nil
}

// ForeignNames returns all generated names of a foreign-key join, given any one of them.
func ForeignNames(name string) (registration, store, response string, ok bool) {
	m := foreignName.FindStringSubmatch(name)
	if m == nil {
		return "", "", "", false
	}
	n, err := strconv.Atoi(m[2])
	after := map[string]int{"REGISTRATION": 0, "STATE-STORE": 4, "RESPONSE": 8} // as Kafka Streams numbers them
	of := func(part string) string {
		return fmt.Sprintf("KTABLE-FK-JOIN-SUBSCRIPTION-%s-%010d", part, n-after[m[1]]+after[part])
	}
	return of("REGISTRATION") + "-topic", of("STATE-STORE"), of("RESPONSE") + "-topic", err == nil
}

// nameOption returns the option that names an entry.
func nameOption(e *Entry) string {
	if e.Repartition || strings.HasPrefix(e.Kind, Subscriptions) || e.Operator == "JoinTable" {
		return "streams.Named"
	}
	return "streams.Store"
}

// keepName returns advice on how to give next the name of old.
func keepName(old, next *Entry) string {
	name, to := strings.TrimSuffix(old.Name, "-repartition"), owner(next)
	option := nameOption(next)
	switch {
	case strings.HasPrefix(next.Kind, Subscriptions), next.Kind == Responses:
		name = foreignPart.ReplaceAllString(old.Name, "")
		if _, store, _, ok := ForeignNames(old.Name); ok {
			name = store
		}
	case strings.Contains(next.Kind, ContentInfix): // it is named after the operator's store
		name, option = storePart.ReplaceAllString(name, ""), "streams.Store"
	case !next.Repartition && to == "JoinTable":
		name = strings.TrimSuffix(old.Name, "-Buffer")
	case !next.Repartition && to == "Join":
		name = joinSuffix.ReplaceAllString(old.Name, "")
	case !next.Repartition:
		name = old.Name
	case to == "Join", to == "JoinTable":
		return fmt.Sprintf("call .Repartition(streams.Named(%q)) on the stream before the join, with the serdes of the join", name)
	case to == "MapValuesAsync":
		return fmt.Sprintf("call .Repartition(streams.Named(%q)) on the stream before MapValuesAsync, with its serdes", name)
	case to == "Repartition", to == "ToTable":
	case old.Generated && next.Generated: // an aggregation names its topic after its store
		option = "streams.Store"
	default:
		to = "the grouping before " + to
	}
	return fmt.Sprintf("pass %s(%q) to %s", option, name, to)
}
