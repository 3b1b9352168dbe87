package index

import (
	"cmp"
	"slices"
	"strings"
)

// Kind is a kind of failure: all letters with one fingerprint.
type Kind struct {
	Fingerprint string   `json:"fingerprint"`
	Title       string   `json:"title"`          // for display
	Type        string   `json:"type,omitempty"` // the class, if it says something
	Class       string   `json:"class"`
	Message     string   `json:"message"` // of the newest letter
	Letters     int      `json:"letters"`
	Quarantined int      `json:"quarantined"`
	Topics      []string `json:"topics"`
	Components  []string `json:"components"`
	Groups      []string `json:"groups"` // that take the records back
	First       int64    `json:"first_ms"`
	Last        int64    `json:"last_ms"`
	Sample      Place    `json:"sample"` // the newest letter
	Over        []int    `json:"over"`   // letters in each span of time
}

// Kinds are the kinds of failure among some letters, the largest first.
type Kinds struct {
	Kinds   int    `json:"kinds"`
	Letters int    `json:"letters"`
	From    int64  `json:"from_ms"` // where the first span begins
	Span    int64  `json:"span_ms"` // how long each is
	Groups  []Kind `json:"groups"`
}

// mostNames bounds the names that are listed of one kind.
const mostNames = 20

// Group counts the letters that match by kind, and over that many spans of time.
func (x *Index) Group(f *Filter, spans int) Kinds {
	found := x.Find(f)
	all := Kinds{Letters: len(found), Groups: []Kind{}}
	if len(found) == 0 {
		return all
	}
	all.From = found[len(found)-1].Time
	all.Span = (found[0].Time-all.From)/int64(spans) + 1
	at := map[string]int{}
	for _, e := range found { // the newest first
		i, ok := at[e.Letter.Fingerprint]
		if !ok {
			i = len(all.Groups)
			at[e.Letter.Fingerprint] = i
			all.Groups = append(all.Groups, Kind{
				Fingerprint: e.Letter.Fingerprint, Class: e.Letter.Error.Class, Message: e.Letter.Error.Message,
				Title: e.Letter.Error.Title(), Type: e.Letter.Error.Type(),
				Last: e.Time, Sample: e.Place, Over: make([]int, spans), Topics: []string{}, Components: []string{}, Groups: []string{},
			})
		}
		k := &all.Groups[i]
		k.Letters++
		if e.Fate.State == Quarantined {
			k.Quarantined++
		}
		k.First = e.Time
		k.Over[(e.Time-all.From)/all.Span]++
		note(&k.Topics, e.Topic)
		note(&k.Components, e.Letter.Component)
		note(&k.Groups, e.Letter.Group)
	}
	all.Kinds = len(all.Groups)
	slices.SortStableFunc(all.Groups, func(a, b Kind) int {
		return cmp.Or(cmp.Compare(b.Letters, a.Letters), strings.Compare(a.Fingerprint, b.Fingerprint))
	})
	return all
}

func note(names *[]string, name string) {
	if name != "" && len(*names) < mostNames && !slices.Contains(*names, name) {
		*names = append(*names, name)
	}
}

// Newest returns the kinds of failure that have unfinished letters and began last. What they had
// before, and is done, counts for their beginning.
func (x *Index) Newest(most int) []Kind {
	all := map[string]*Kind{}
	x.each(&Filter{States: States()}, func(e *Entry, fate *Fate) {
		k := all[e.Letter.Fingerprint]
		if k == nil {
			k = &Kind{Fingerprint: e.Letter.Fingerprint, Class: e.Letter.Error.Class, First: e.Time}
			all[k.Fingerprint] = k
		}
		k.First = min(k.First, e.Time)
		if unfinished(fate.State) {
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
	return open[:min(len(open), most)]
}
