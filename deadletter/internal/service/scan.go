package service

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/rest"
)

// errEnough ends a scan early.
var errEnough = errors.New("enough")

// meant returns the parts of letter topics that can have letters of a filter, as they are now.
func (d *Desk) meant(ctx context.Context, f *index.Filter) (map[spot]span, error) {
	spans, err := d.wholeSpans(ctx, f)
	if err != nil || len(f.Letters) == 0 {
		return spans, err
	}
	return narrowed(spans, f.Letters)
}

// wholeSpans returns all letters of the topics that a filter is about.
func (d *Desk) wholeSpans(ctx context.Context, f *index.Filter) (map[spot]span, error) {
	if err := d.Refresh(ctx); err != nil {
		return nil, err
	}
	if err := d.check(f); err != nil {
		return nil, err
	}
	topics := slices.Clone(f.Topics)
	for _, p := range f.Letters {
		topics = append(topics, p.Topic)
	}
	if len(topics) == 0 {
		d.mu.Lock()
		topics = slices.Clone(d.names)
		d.mu.Unlock()
	}
	if len(topics) == 0 {
		return map[spot]span{}, nil
	}
	slices.Sort(topics)
	return d.spans(ctx, slices.Compact(topics))
}

// narrowed returns the smallest spans that hold some letters.
func narrowed(spans map[spot]span, letters []index.Place) (map[spot]span, error) {
	narrow := map[spot]span{}
	for _, p := range letters {
		at := spot{p.Topic, p.Partition}
		if all, ok := spans[at]; !ok || p.Offset < all.from || p.Offset >= all.to {
			return nil, rest.Errorf(http.StatusNotFound, "letter %s does not exist; it may be deleted", p)
		}
		s, ok := narrow[at]
		if !ok {
			s = span{p.Offset, p.Offset}
		}
		narrow[at] = span{min(s.from, p.Offset), max(s.to, p.Offset+1)}
	}
	return narrow, nil
}

// matching gives f all letters of spans that a filter lets pass, whatever else its states say than
// that letters are unfinished, with their records.
func (d *Desk) matching(ctx context.Context, filter *index.Filter, spans map[spot]span, f func(*index.Entry, index.Fate, *kgo.Record) error) error {
	wide := *filter
	if !slices.ContainsFunc(wide.States, func(s index.State) bool { return s != index.Open && s != index.Quarantined }) {
		wide.States = nil
	}
	return d.each(ctx, spans, wide.Text != "", func(e *index.Entry, fate index.Fate, r *kgo.Record) error {
		if !wide.Match(e, &fate) {
			return nil
		}
		return f(e, fate, r)
	})
}

// Letter is a letter with its record.
type Letter struct {
	index.Found
	Record *kgo.Record
}

// Show returns one letter.
func (d *Desk) Show(ctx context.Context, p index.Place) (*Letter, error) {
	f := index.Filter{Letters: []index.Place{p}, States: index.States()}
	var found *Letter
	err := d.Export(ctx, &f, func(l *Letter) error {
		found = l
		return nil
	})
	if err == nil && found == nil {
		err = rest.Errorf(http.StatusNotFound, "letter %s does not exist; there is the end of a transaction", p)
	}
	return found, err
}

// Export gives f all letters that match, with their records, by partition.
func (d *Desk) Export(ctx context.Context, filter *index.Filter, f func(*Letter) error) error {
	spans, err := d.meant(ctx, filter)
	if err != nil {
		return err
	}
	return d.each(ctx, spans, true, func(e *index.Entry, fate index.Fate, r *kgo.Record) error {
		if !filter.Match(e, &fate) {
			return nil
		}
		return f(&Letter{index.Found{Entry: e, Fate: fate}, r})
	})
}
