package app

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/placement"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// recentKeysTimeout limits the reading of a topic's recent keys. A task waits for it, maybe in a transaction.
const recentKeysTimeout = 2 * time.Second

// newKeyChecker returns the checker that the workers share. The rules must have been saved.
func (a *App) newKeyChecker(ctx context.Context) *placement.Checker {
	return placement.New(placement.Options{
		Accept: a.config.AcceptChanges, KeepsForms: !a.guard.Rules().Has(saved.EqualKeys),
		Recent: func(topic string) ([]placement.Key, error) {
			keys, err := recentKeys(ctx, a.cluster("keys"), a.config.ApplicationID, topic)
			if err != nil && !kafka.IsFatal(err) {
				err = fmt.Errorf("%w: %w", runtime.ErrRetry, err)
			}
			return keys, err
		},
	})
}

// recentKeys implements [placement.Options.Recent]. If its time is up, it returns the keys that it has by then, unless there are none.
func recentKeys(ctx context.Context, cluster kafka.Cluster, group, topic string) (keys []placement.Key, err error) {
	client, err := cluster.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	starts, errStarts := kafka.Check(adm.ListStartOffsets(ctx, topic))
	ends, errEnds := kafka.Check(adm.ListCommittedOffsets(ctx, topic))
	committed, err := adm.FetchOffsets(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		err = nil
	}
	if err := cmp.Or(errStarts, errEnds, err); err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, recentKeysTimeout)
	defer cancel()
	share := int64(placement.TableKeys / 2 / max(1, len(ends[topic])))
	for partition, end := range ends[topic] {
		from, own := max(starts[topic][partition].Offset, end.Offset-share), committed[topic][partition]
		if _, resized := commit.Decode(own.Metadata).Marks[fill.MovedMark]; resized { // older records are in partitions that their keys have left
			from = max(from, own.At)
		}
		s := kafka.Scanner{Client: client, Topic: topic, Partition: partition, Committed: true}
		err := s.Scan(limited, from, end.Offset, func(r *kgo.Record) bool {
			if r.Key != nil {
				keys = append(keys, placement.Key{Bytes: bytes.Clone(r.Key), Partition: partition})
			}
			return true
		})
		if limited.Err() != nil && len(keys) > 0 {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return keys, nil
}
