package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/rest"
)

// Settle gives letters another state, and returns how many. With dry it only counts them.
func (d *Desk) Settle(ctx context.Context, f index.Filter, to index.State, dry bool) (int, error) {
	switch to {
	case index.Resolved, index.Quarantined, index.Purged:
	case index.Open:
		if len(f.States) == 0 {
			f.States = []index.State{index.Quarantined, index.Replayed, index.Resolved}
		}
	default:
		return 0, rest.Errorf(http.StatusBadRequest, "nobody can say that letters are %s", to)
	}
	spans, err := d.meant(ctx, &f)
	if err != nil {
		return 0, err
	}
	count := 0
	b := &batch{d: d, most: mostFates, took: func(out *outcome, _ []*change) error {
		count += len(out.done)
		return nil
	}}
	err = d.each(ctx, spans, f.Text != "", func(e *index.Entry, fate index.Fate, _ *kgo.Record) error {
		if fate.State == to || !f.Match(e, &fate) {
			return nil
		}
		if dry {
			count++
			return nil
		}
		return b.add(ctx, &change{entry: e, was: fate.State, fate: index.Fate{State: to, At: time.Now().UnixMilli(), Of: e.Time}})
	})
	return count, errors.Join(err, b.flush(ctx))
}

// Edit is what changes in the record of a letter.
type Edit struct {
	Key, Value       []byte
	SetKey, SetValue bool
	Headers          []dlqheaders.Header // all of them
	SetHeaders       bool
}

// Mend writes a letter anew, with another record. The letter that was there is out of the way then,
// and stays as it came.
func (d *Desk) Mend(ctx context.Context, p index.Place, edit Edit) (index.Place, error) {
	if !edit.SetKey && !edit.SetValue && !edit.SetHeaders {
		return p, rest.Errorf(http.StatusBadRequest, "nothing changes; give a key, a value or headers")
	}
	l, err := d.Show(ctx, p)
	if err != nil {
		return p, err
	}
	if l.Fate.State != index.Open && l.Fate.State != index.Quarantined {
		return p, rest.Errorf(http.StatusConflict, "letter %s is %s; only open ones are mended", p, l.Fate.State)
	}
	now := time.Now()
	out := &kgo.Record{Topic: p.Topic, Partition: p.Partition, Key: l.Record.Key, Value: l.Record.Value, Timestamp: now}
	headers := kafka.Headers(l.Record)
	own := dlqheaders.Original(headers)
	var replaced []dlqheaders.Parts
	if edit.SetKey {
		out.Key, replaced = edit.Key, append(replaced, dlqheaders.Key)
	}
	if edit.SetValue {
		out.Value, replaced = edit.Value, append(replaced, dlqheaders.Value)
	}
	if edit.SetHeaders {
		own, replaced = edit.Headers, append(replaced, dlqheaders.Headers)
		if slices.ContainsFunc(own, func(h dlqheaders.Header) bool { return !dlqheaders.IsOwn(headers, h.Key) }) {
			return p, rest.Errorf(http.StatusBadRequest, "a header has a name that tells about a failure; give the record's own headers alone")
		}
	}
	var random [10]byte
	_, _ = rand.Read(random[:]) // never fails
	headers = dlqheaders.Edit(headers, own, now.UnixMilli(), random, replaced...)
	out.Headers = kafka.RecordHeaders(headers)
	next, _, _ := dlqheaders.Read(headers)
	if err := d.learnLimits(ctx, p.Topic); err != nil {
		return p, err
	}
	c := &change{entry: l.Entry, was: l.Fate.State, send: out, fate: index.Fate{State: index.Edited, At: now.UnixMilli(), To: next.ID, Of: l.Time}}
	done, err := d.write(ctx, p.Topic, []*change{c})
	switch {
	case err != nil:
		return p, err
	case done.refused[c] != nil:
		return p, rest.Errorf(http.StatusConflict, "the letter is as it was: %v", done.refused[c])
	case done.late > 0:
		return p, rest.Errorf(http.StatusConflict, "somebody else changed letter %s first; look at it again", p)
	}
	return place(c.sent), d.visible(ctx, place(c.sent))
}

// visible waits until a letter that was just written can be read: the answer to a commit may come a
// moment before.
func (d *Desk) visible(ctx context.Context, p index.Place) error {
	for {
		spans, err := d.spans(ctx, []string{p.Topic})
		if err != nil || spans[spot{p.Topic, p.Partition}].to > p.Offset {
			return err
		}
		if !env.Sleep(ctx, env.RealClock(), 5*time.Millisecond) {
			return ctx.Err()
		}
	}
}

func (d *Desk) learnLimits(ctx context.Context, topics ...string) error {
	configs, err := d.adm.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return fmt.Errorf("configuration of %v: %w", topics, err)
	}
	for _, c := range configs {
		d.learnLimit(c)
	}
	return nil
}

// Purged says what a purge did.
type Purged struct {
	Letters int `json:"letters"` // that are out of sight
	Deleted int `json:"deleted"` // offsets that are gone from the disk, with all before them
	Waiting int `json:"waiting"` // purged letters that are deleted with those before them
}

// Purge hides letters for ever, and deletes them where no other letter is before them in their
// partition. With erase those others are written anew behind, so that all that is purged is deleted.
func (d *Desk) Purge(ctx context.Context, f index.Filter, erase, dry bool) (Purged, error) {
	if len(f.States) == 0 {
		f.States = []index.State{index.Replayed, index.Resolved, index.Edited}
	}
	var done Purged
	spans, err := d.wholeSpans(ctx, &f) // a deletion takes everything before it, so the letters before the named ones count
	if err != nil {
		return done, err
	}
	if done.Letters, err = d.Settle(ctx, f, index.Purged, dry); err != nil || dry {
		return done, err
	}
	if erase {
		if err := d.moveUp(ctx, spans); err != nil {
			return done, err
		}
	}
	return done, d.deletePurged(ctx, spans, &done)
}

// moveUp writes the letters anew that stand before the last purged one of their partition.
func (d *Desk) moveUp(ctx context.Context, spans map[spot]span) error {
	last := map[spot]span{}
	err := d.each(ctx, spans, false, func(e *index.Entry, fate index.Fate, _ *kgo.Record) error {
		if at := (spot{e.Topic, e.Partition}); fate.State == index.Purged {
			last[at] = span{spans[at].from, e.Offset}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for at := range last {
		if err := d.learnLimits(ctx, at.topic); err != nil {
			return err
		}
	}
	var again []index.Place // quarantined by a person, which the copies have to be too
	b := &batch{d: d, most: mostRecords, took: func(out *outcome, changes []*change) error {
		for c, why := range out.refused {
			return rest.Errorf(http.StatusConflict, "letter %s is in the way, and cannot be written anew: %v", c.entry.Place, why)
		}
		for _, c := range changes {
			if c.was == index.Quarantined && !c.entry.Letter.Held() && c.sent != nil {
				again = append(again, place(c.sent))
			}
		}
		return nil
	}}
	err = d.each(ctx, last, false, func(e *index.Entry, fate index.Fate, r *kgo.Record) error {
		if fate.State == index.Purged {
			return nil
		}
		c := &change{entry: e, was: fate.State, fate: index.Fate{State: index.Purged, At: time.Now().UnixMilli(), Of: e.Time}}
		if fate.State == index.Open || fate.State == index.Quarantined {
			c.send = &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}
		}
		return b.add(ctx, c)
	})
	if err = errors.Join(err, b.flush(ctx)); err != nil || len(again) == 0 {
		return err
	}
	return d.keepOut(ctx, again)
}

// keepOut quarantines letters that were just written.
func (d *Desk) keepOut(ctx context.Context, letters []index.Place) error {
	for _, p := range letters {
		if err := d.visible(ctx, p); err != nil {
			return err
		}
	}
	_, err := d.Settle(ctx, index.Filter{Letters: letters}, index.Quarantined, false)
	return err
}

// each gives f all letters of spans. With whole they can be searched to their ends.
func (d *Desk) each(ctx context.Context, spans map[spot]span, whole bool, f func(*index.Entry, index.Fate, *kgo.Record) error) error {
	return d.scan(ctx, spans, func(r *kgo.Record) error {
		e := entry(r, whole)
		var fate index.Fate
		d.with(func(x *index.Index) { fate = x.Of(e) })
		return f(e, fate, r)
	})
}

// deletePurged deletes the letters before the first one of each partition that is not purged.
func (d *Desk) deletePurged(ctx context.Context, spans map[spot]span, done *Purged) error {
	first := map[spot]int64{}
	for at, s := range spans {
		first[at] = s.to
	}
	var purged []index.Place
	err := d.each(ctx, spans, false, func(e *index.Entry, fate index.Fate, _ *kgo.Record) error {
		if fate.State == index.Purged {
			purged = append(purged, e.Place)
		} else if at := (spot{e.Topic, e.Partition}); e.Offset < first[at] {
			first[at] = e.Offset
		}
		return nil
	})
	if err != nil {
		return err
	}
	cut := kadm.Offsets{}
	for at, next := range first {
		if next > spans[at].from {
			cut.Add(kadm.Offset{Topic: at.topic, Partition: at.partition, At: next})
		}
	}
	for _, p := range purged {
		if p.Offset < first[spot{p.Topic, p.Partition}] {
			done.Deleted++
		} else {
			done.Waiting++
		}
	}
	answers, err := d.adm.DeleteRecords(ctx, cut)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		done.Waiting, done.Deleted = done.Waiting+done.Deleted, 0
		return fmt.Errorf("the letters are out of sight, but not deleted: %w", err)
	}
	return d.forgetFates(ctx, first)
}

// forgetFates removes the fates of letters that are deleted.
func (d *Desk) forgetFates(ctx context.Context, first map[spot]int64) error {
	var old []index.Place
	fates := map[index.Place]index.Fate{}
	d.with(func(x *index.Index) {
		for at, next := range first {
			for _, p := range x.Below(at.topic, at.partition, next) {
				fates[p] = x.Known(p)
				old = append(old, p)
			}
		}
	})
	slices.SortFunc(old, func(a, b index.Place) int { return strings.Compare(a.Topic, b.Topic) })
	b := &batch{d: d, most: mostFates, took: func(*outcome, []*change) error { return nil }}
	for _, p := range old {
		if err := b.add(ctx, &change{entry: &index.Entry{Place: p, Time: fates[p].Of}, was: fates[p].State, tomb: true}); err != nil {
			return err
		}
	}
	return b.flush(ctx)
}
