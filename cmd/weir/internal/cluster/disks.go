package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/dirstatus"
)

// answerTimeout is how long a broker may take to respond. One that hangs never does.
const answerTimeout = 5 * time.Second

// askAll calls ask for all brokers in service at once, and returns the results by the index of the broker.
func askAll[T any](ctx context.Context, brokers []Broker, ask func(context.Context, int32) (T, error)) ([]T, []error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	results, errs := make([]T, len(brokers)), make([]error, len(brokers))
	var asked sync.WaitGroup
	for i, b := range brokers {
		if b.Serves {
			asked.Go(func() { results[i], errs[i] = ask(ctx, b.Node) })
		}
	}
	asked.Wait()
	return results, errs
}

// disks asks all brokers in service for their disks.
func (s *Status) disks(ctx context.Context, client *kgo.Client) {
	dirs, errs := askAll(ctx, s.Brokers, func(ctx context.Context, node int32) ([]kmsg.DescribeLogDirsResponseDir, error) {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		dirstatus.Request(req)
		resp, err := client.Broker(int(node)).RetriableRequest(ctx, req)
		described, ok := resp.(*kmsg.DescribeLogDirsResponse)
		if err != nil || !ok {
			return nil, err
		}
		return described.Dirs, kerr.ErrorForCode(described.ErrorCode)
	})
	for i := range s.Brokers {
		if errs[i] != nil {
			s.unanswered(&s.Brokers[i], errs[i])
		}
		for j := range dirs[i] {
			s.disk(&s.Brokers[i], &dirs[i][j])
		}
	}
}

// unanswered tells of a broker that was asked for its disks in vain. Without a majority nobody takes the dead ones out of
// service, so this is how they are found.
func (s *Status) unanswered(b *Broker, err error) {
	if _, refused := errors.AsType[*kerr.Error](err); refused {
		s.warn(fmt.Sprintf("the disk of broker %d is not told: %v", b.Node, err), "look at the log of the broker")
		return
	}
	b.Serves, b.Silent = false, true
	s.fail(fmt.Sprintf("broker %d does not answer: %v", b.Node, err), "start it, or see why it cannot be reached from here")
}

// disk reports a disk that fails or fills up, and what is set aside on it.
func (s *Status) disk(b *Broker, d *kmsg.DescribeLogDirsResponseDir) {
	const (
		nearly = 10 // percent
		keep   = "look at its log; keep its data directory, which may have the only copy of some records"
	)
	var err error
	if b.Report, err = dirstatus.Read(d); err != nil {
		b.ScanError = err.Error()
	}
	switch err := kerr.ErrorForCode(d.ErrorCode); {
	case b.Refusal != "":
		s.fail(fmt.Sprintf("broker %d refuses writes: %s", b.Node, b.Refusal), keep)
	case err != nil:
		s.fail(fmt.Sprintf("the disk of broker %d fails: %v", b.Node, err), keep)
	}
	s.setAside(b)
	if d.TotalBytes <= 0 {
		return
	}
	b.Free, b.Total = d.UsableBytes, d.TotalBytes
	if d.UsableBytes*100 < d.TotalBytes*nearly {
		s.warn(fmt.Sprintf("the disk of broker %d has %d of %d MiB left", b.Node, d.UsableBytes>>20, d.TotalBytes>>20),
			"give it a larger disk, or shorten retention.ms of topics whose old records are no longer needed")
	}
}

// setAside hints at what a broker keeps and does not serve.
func (s *Status) setAside(b *Broker) {
	for _, e := range b.SetAside {
		what := fmt.Sprintf("broker %d has set aside %s (%d bytes)", b.Node, e.Path, e.Bytes)
		if e.Kind == dirstatus.Unassigned {
			what = fmt.Sprintf("broker %d keeps %s (%d bytes), which the metadata does not assign to it", b.Node, e.Path, e.Bytes)
		}
		s.hint(what, "it may hold the only copy of acknowledged records: archive it on another disk, and read it with weir log dump --records")
	}
	if b.Omitted > 0 {
		s.hint(fmt.Sprintf("broker %d has set aside %d more files or directories", b.Node, b.Omitted),
			"move those above to an archive to see them")
	}
	if b.ScanError != "" {
		s.hint(fmt.Sprintf("the list of what broker %d has set aside may be incomplete: %s", b.Node, b.ScanError),
			"try again, or look for *-stray in its data directory")
	}
}
