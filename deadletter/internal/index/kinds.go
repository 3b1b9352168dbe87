package index

import (
	"cmp"
	"slices"
	"strings"
)

// Kind is a kind of failure: all dead letters with the same fingerprint.
type Kind struct {
	Fingerprint string   `json:"fingerprint"`
	Title       string   `json:"title"`          // for display
	Type        string   `json:"type,omitempty"` // the class, if it is informative
	Class       string   `json:"class"`
	Message     string   `json:"message"` // from the newest dead letter
	Letters     int      `json:"letters"`
	Quarantined int      `json:"quarantined"`
	Topics      []string `json:"topics"`
	Components  []string `json:"components"`
	Groups      []string `json:"groups"` // the groups that receive a replay
	First       int64    `json:"first_ms"`
	Last        int64    `json:"last_ms"`
	Sample      Location `json:"sample"` // the newest dead letter
	Buckets     []int    `json:"over"`   // dead letters per time bucket
}

// Kinds groups dead letters by kind of failure, largest group first.
type Kinds struct {
	Kinds   int    `json:"kinds"`
	Letters int    `json:"letters"`
	From    int64  `json:"from_ms"` // start of the first time bucket
	Span    int64  `json:"span_ms"` // width of each time bucket
	Groups  []Kind `json:"groups"`
}

// maxNames bounds the topics, components and groups listed for one kind.
const maxNames = 20

// Group counts the matching dead letters by kind, over the given number of time buckets.
func (x *Index) Group(f *Filter, buckets int) Kinds {
	found := x.Find(f)
	all := Kinds{Letters: len(found), Groups: []Kind{}}
	if len(found) == 0 {
		return all
	}
	all.From = found[len(found)-1].Time
	all.Span = max((found[0].Time-all.From)/int64(buckets)+1, 1000) // the axis is labelled in seconds
	at := map[string]int{}
	for _, e := range found { // newest first
		i, ok := at[e.Letter.Fingerprint]
		if !ok {
			i = len(all.Groups)
			at[e.Letter.Fingerprint] = i
			all.Groups = append(all.Groups, Kind{
				Fingerprint: e.Letter.Fingerprint, Class: e.Letter.Error.Class, Message: e.Letter.Error.Message,
				Title: e.Letter.Error.Title(), Type: e.Letter.Error.Type(),
				Last: e.Time, Sample: e.Location, Buckets: make([]int, buckets), Topics: []string{}, Components: []string{},
				Groups: []string{},
			})
		}
		k := &all.Groups[i]
		k.Letters++
		if e.Status.State == Quarantined {
			k.Quarantined++
		}
		k.First = e.Time
		k.Buckets[(e.Time-all.From)/all.Span]++
		addName(&k.Topics, e.Topic)
		addName(&k.Components, e.Letter.Component)
		addName(&k.Groups, e.Letter.Group)
	}
	all.Kinds = len(all.Groups)
	slices.SortStableFunc(all.Groups, func(a, b Kind) int {
		return cmp.Or(cmp.Compare(b.Letters, a.Letters), strings.Compare(a.Fingerprint, b.Fingerprint))
	})
	return all
}

func addName(names *[]string, name string) {
	if name != "" && len(*names) < maxNames && !slices.Contains(*names, name) {
		*names = append(*names, name)
	}
}

// Newest returns the n most recently first-seen kinds that have unfinished dead letters. Finished dead letters count
// toward the time at which a kind was first seen.
func (x *Index) Newest(n int) []Kind {
	all := map[string]*Kind{}
	x.each(&Filter{States: States()}, func(e *Entry, status *Status) {
		k := all[e.Letter.Fingerprint]
		if k == nil {
			k = &Kind{Fingerprint: e.Letter.Fingerprint, Class: e.Letter.Error.Class, First: e.Time}
			all[k.Fingerprint] = k
		}
		k.First = min(k.First, e.Time)
		if unfinished(status.State) {
			k.Letters++
		}
	})
	var open []Kind
	for _, k := range all {
		if k.Letters > 0 {
			open = append(open, *k)
		}
	}
	slices.SortFunc(open, func(a, b Kind) int {
		return cmp.Or(cmp.Compare(b.First, a.First), strings.Compare(a.Fingerprint, b.Fingerprint))
	})
	return open[:min(len(open), n)]
}
