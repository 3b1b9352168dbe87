package metadata

import "slices"

// touched is a linked list of the topics that were put or dropped, most recent first. An image shares the list's tail
// with its predecessor, so Diff can compare only the topics that changed in between instead of all topics.
type touched struct {
	topic  string
	before *touched
	length int
}

// maxTouched is the maximum length of the list. The list then restarts, which frees the old names and makes the next
// Diff compare all topics.
const maxTouched = 1000

// touch records a change to a topic in an image returned by edit.
func (i *Image) touch(topic string) {
	t := &touched{topic: topic, before: i.last, length: 1}
	if i.last != nil {
		t.length = i.last.length + 1
	}
	if t.length > maxTouched {
		t.before, t.length = nil, 1
	}
	i.last = t
}

// touchedSince returns the names of the topics that may differ from those of an earlier image, sorted.
// known is false if the list does not reach back to that image.
func (i *Image) touchedSince(earlier *Image) (topics []string, known bool) {
	t := i.last
	for ; t != nil && t != earlier.last; t = t.before {
		topics = append(topics, t.topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics), t != nil
}

// topicsNamed returns those of the named topics that exist.
func (i *Image) topicsNamed(names []string) []*Topic {
	var topics []*Topic
	for _, name := range names {
		if t, ok := i.topics.Get(name); ok {
			topics = append(topics, t)
		}
	}
	return topics
}
