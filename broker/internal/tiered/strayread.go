package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
	"github.com/weirstream/weir/internal/cluster/extension"
)

func isStray(name string) bool {
	n, ok := format.ParseName(name)
	return ok && n.Kind == format.StrayKind && path.Base(name) == name
}

// listStrays returns, for each stray, the offsets at which it has records that the log lacks.
func (t *task) listStrays(ctx context.Context) (ranges []extension.HistoryRange, _ error) {
	var names, own []string
	for _, list := range keptLists(t.p.RemoteLog()) {
		own = append(own, format.StrayName(list))
	}
	err := t.m.walk(ctx, t.p.RemoteLog().Dir, func(name string) {
		if isStray(name) && !slices.Contains(own, name) {
			names = append(names, name)
		}
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range names {
		stray, err := logOf(ctx, t.p.RemoteLog(), name)
		if err != nil {
			return nil, describeForeign(err)
		}
		if m, err := stray.LoadManifest(ctx); err == nil && m.Adopted {
			continue
		}
		fork, err := t.findFork(ctx, stray)
		if err != nil {
			return nil, err
		}
		if r := rangeOf(extension.RangeStray, fork, stray.End); fork < stray.End {
			r.Stray = name
			ranges = append(ranges, r)
		}
	}
	return ranges, nil
}

// findFork returns the first offset at which a stray has a record that the log is not known to have. Before it, the stray lists the
// history that the two share, which would be there twice if it were produced again. Two logs that differ once never agree again,
// so a binary search finds it.
func (t *task) findFork(ctx context.Context, stray *remotelog.Log) (int64, error) {
	low, high := max(stray.Start, t.p.StartOffset()), min(stray.End, t.p.HighWatermark())
	fork := stray.Start
	for low < high {
		at := low + (high-low)/2
		theirs, err := headerAt(ctx, stray, at)
		var same bool
		if err == nil {
			same, err = t.hasBatch(ctx, at, theirs)
		}
		switch {
		case err != nil && !remotelog.IsUnreadable(err):
			return 0, err
		case same:
			low, fork = at+1, at+1
		default:
			high = at
		}
	}
	return fork, nil
}

// hasBatch reports whether the log has the batch with a header at an offset, in either tier.
func (t *task) hasBatch(ctx context.Context, offset int64, want []byte) (bool, error) {
	log := t.p.Log()
	switch {
	case want == nil || offset >= log.EndOffset() || offset < t.p.StartOffset():
		return false, nil
	case offset < log.StartOffset():
		got, err := headerAt(ctx, t.p.RemoteLog(), offset)
		return bytes.Equal(got, want), err
	}
	r, err := log.Read(offset, log.EndOffset(), 1, true)
	return err == nil && bytes.Equal(header(r), want), err
}

// headerAt returns the header of the batch with an offset.
func headerAt(ctx context.Context, l *remotelog.Log, offset int64) ([]byte, error) {
	r, _, err := readBatches(ctx, l, offset, 1)
	return header(r), err
}

// readBatches waits for the batches from an offset on, of which the first may exceed maxBytes.
func readBatches(ctx context.Context, l *remotelog.Log, from int64, maxBytes int) (segment.Range, []layout.AbortedTxn, error) {
	for {
		r, aborted, err := l.Read(remotelog.Query{Query: segment.Query{From: from, UpTo: l.End, MaxBytes: maxBytes, MinOne: true}, LocalStart: l.End})
		if !remotelog.Await(ctx, err) {
			return r, aborted, err
		}
	}
}

// readStray returns the next batches of a stray, or none at its end.
func (t *task) readStray(ctx context.Context, name string, from int64) (resp extension.HistoryResponse, _ error) {
	unknown := metadata.Refuse(kerr.InvalidRequest, "there is no stray %q; weir cluster store list shows the names", name)
	if !isStray(name) {
		return resp, unknown
	}
	stray, err := logOf(ctx, t.p.RemoteLog(), name)
	if remotelog.IsMissing(err) {
		return resp, unknown
	} else if err != nil {
		return resp, describeForeign(err)
	}
	if resp.Next = max(from, stray.Start); resp.Next >= stray.End {
		return resp, nil
	}
	r, aborted, err := readBatches(ctx, stray, resp.Next, math.MaxInt32)
	defer r.Release()
	if e, ok := errors.AsType[*remotelog.UnreadableError](err); ok { // its own advice is about the log
		return resp, metadata.Refuse(kerr.CorruptMessage, "the offsets %d to %d of the stray are missing or damaged; read the later ones with --from %d",
			e.From, e.To-1, e.To)
	} else if err != nil {
		return resp, err
	}
	resp.Batches = make([]byte, r.Len())
	if _, err := r.ReadAt(resp.Batches, 0); err != nil || r.Len() == 0 {
		return resp, errors.Join(fmt.Errorf("the stray has no whole batch at offset %d", resp.Next), err)
	}
	for b, rest, err := record.Split(resp.Batches); err == nil; b, rest, err = record.Split(rest) {
		resp.Next = b.NextOffset()
	}
	for _, txn := range aborted {
		resp.Aborted = append(resp.Aborted, extension.AbortedTxn{ProducerID: txn.ProducerID, FirstOffset: txn.First})
	}
	return resp, nil
}
