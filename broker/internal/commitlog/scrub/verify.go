package scrub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

const (
	bytesPerSecond  = 64 << 20
	sleepAfterBytes = 1 << 20 // bytes
)

// IsDamage reports whether a read error may mean that a file is damaged, truncated or missing.
func IsDamage(err error) bool {
	return segment.IsDamage(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.EIO)
}

func timeFor(bytes int64) time.Duration { return time.Duration(bytes) * time.Second / bytesPerSecond }

// pacer returns a function that counts bytes as read and sleeps, so that readers keep most of the disk bandwidth.
func (sc *Scrubber) pacer(ctx context.Context) func(bytes int) error {
	read := int64(0)
	return func(bytes int) error {
		if read += int64(bytes); read < sleepAfterBytes {
			return nil
		}
		env.Sleep(ctx, sc.Env.Clock, timeFor(read))
		read = 0
		return ctx.Err()
	}
}

// verification is one pass over a segment.
type verification struct {
	fs     env.FS
	seg    *segment.Segment
	sealed bool
	size   int64
	epoch  int32                 // no batch has a later one; -1 if unknown
	pace   func(bytes int) error // nil to read the headers only
}

// run returns the first problem in the segment.
func (v *verification) run() error {
	s := v.seg
	if v.size > 0 {
		if _, err := v.fs.Stat(s.Log.Name()); err != nil { // an open file stays readable after it is unlinked
			return err
		}
	}
	sc := s.Scan(nil, 0, v.size, v.pace != nil)
	defer sc.Close()
	for end := s.Base; ; {
		b, pos, err := sc.Next()
		switch {
		case errors.Is(err, io.EOF) && v.sealed:
			return s.CheckEnd(end)
		case errors.Is(err, io.EOF):
			return nil
		case err == nil:
			err = v.batch(b, end)
		}
		if err != nil {
			return fmt.Errorf("position %d: %w", pos, err)
		}
		end = b.NextOffset()
	}
}

// batch checks a batch whose predecessor ended at end. The checksum covers neither the base offset nor the leader epoch.
func (v *verification) batch(b record.Batch, end int64) error {
	switch {
	case v.seg.OutOfOrder(b, end):
		return fmt.Errorf("%w: offset %d after %d", record.ErrCorrupt, b.BaseOffset(), end)
	case v.epoch >= 0 && b.LeaderEpoch() > v.epoch:
		return fmt.Errorf("%w: leader epoch %d, the latest is %d", record.ErrCorrupt, b.LeaderEpoch(), v.epoch)
	case v.pace == nil:
		return nil
	}
	if err := b.Intact(); err != nil {
		return err
	}
	return v.pace(len(b))
}
