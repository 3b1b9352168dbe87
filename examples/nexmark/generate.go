package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// generate writes the side table, and then the events.
func (o options) generate(ctx context.Context, client *kgo.Client) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	produced := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	for i := range uint64(sideRows) {
		row := &kgo.Record{Topic: o.prefix + "side", Key: binary.BigEndian.AppendUint64(nil, i), Value: strconv.AppendUint(nil, i, 10)}
		client.Produce(ctx, row, produced)
	}
	g := newGenerator(o.seed, time.Date(2026, time.January, 1, 23, 55, 0, 0, time.UTC), o.rate) // the events span two days
	if o.live {
		g.start = time.Now().UnixMilli()
	}
	for n := int64(0); n < o.events && ctx.Err() == nil; n++ {
		r, err := g.record(n)
		if err != nil {
			return err
		}
		if r.Topic = o.prefix + r.Topic; o.live {
			time.Sleep(time.Until(r.Timestamp))
		}
		client.Produce(ctx, r, produced)
	}
	err := client.Flush(ctx)
	return cmp.Or(context.Cause(ctx), err)
}
