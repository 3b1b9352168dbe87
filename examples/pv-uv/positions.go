package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxViews limits a transaction of followed files.
const maxViews = 20_000

// follow feeds the followed files until ctx is done. The views of a poll and the positions after them are one transaction, so each line
// counts once, whenever the program is killed.
func (p *program) follow(ctx context.Context, f *feeder) error {
	saved, err := p.savedPositions(ctx, f)
	if err != nil {
		return err
	}
	files := newFollower(p.inputs, saved, func(message string) { printf(p.stderr, "%s\n", message) })
	defer files.close()
	if files.counted, err = p.countedEarlier(ctx); err != nil {
		return err
	}
	limit := maxViews
	if p.rate > 0 {
		limit = min(limit, 1+p.rate/int(time.Second/commitInterval))
	}
	ticker := time.NewTicker(commitInterval)
	defer ticker.Stop()
	for caughtUp := false; ctx.Err() == nil; {
		pace := newPacer(p.rate, 0)
		views, positions := files.poll(time.Now(), limit)
		files.sync(positions)
		if err := f.save(ctx, pace, views, p.names.positions, positions); err != nil {
			return err
		}
		status := files.status()
		p.tally.setInput(status)
		if len(views) == limit {
			continue
		}
		if !caughtUp {
			caughtUp = true
			printf(p.stderr, "%s: %d lines counted, %d lines are not valid; waiting for more\n", p.in.name, status.Valid, status.Bad)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// save writes views and positions in one transaction.
func (f *feeder) save(ctx context.Context, pace *pacer, views []view, topic string, positions []position) error {
	if len(positions) == 0 {
		return nil
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if err := f.begin(false); err != nil {
		return err
	}
	for _, v := range views {
		f.send(ctx, fail, f.record(v))
		pace.wait(ctx, 0)
	}
	for _, p := range positions {
		value, err := json.Marshal(p)
		if err != nil {
			return err
		}
		f.send(ctx, fail, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(p.ID)), Value: value})
	}
	err := f.commit(ctx, 0)
	return cmp.Or(context.Cause(ctx), err)
}

// savedPositions returns the last committed position of each log.
func (p *program) savedPositions(ctx context.Context, f *feeder) (map[int]position, error) {
	if err := f.fence(ctx); err != nil {
		return nil, err
	}
	saved := map[int]position{}
	err := p.consume(ctx, []string{p.names.positions}, true, func(r *kgo.Record) error {
		var at position
		if err := json.Unmarshal(r.Value, &at); err != nil {
			return fmt.Errorf("decode a value of %s: %w", r.Topic, err)
		}
		saved[at.ID] = at
		return nil
	})
	return saved, cmp.Or(err, ctx.Err())
}
