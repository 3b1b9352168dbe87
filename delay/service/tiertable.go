package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/delaytopics"
)

// tierTable follows the tier list.
type tierTable struct {
	*kafka.Table

	id listID
}

// listID changes when what was read of the tier list no longer holds. It is zero if the topic does not exist.
type listID struct {
	topic      [16]byte
	failedOver bool // records have been set aside, and the table may have applied them while they were mirrored
}

func listIDOf(resp *kmsg.MetadataResponse, t *kmsg.MetadataResponseTopic) listID {
	l, _ := kafka.LineageOf(resp, t) // an origin that cannot be read has nothing set aside
	return listID{t.TopicID, l.Origin.FailedOver()}
}

// outdated reports whether the table must be reopened because it has failed, or because its [listID] has changed. If
// the topic was re-created, the client stalls without a fatal error. A list that is still deleted has nothing to read.
func (t *tierTable) outdated(p *plan) bool {
	if p.listID == (listID{}) {
		return false
	}
	return p.listID != t.id || t.Err() != nil
}

// reopenTimeout bounds reading the tier list again, which blocks runLoop.
const reopenTimeout = 30 * time.Second

// openTierTable reads the tier list into s.tiers and follows it, replacing the previous table if there is one.
//
// Only the latest record of each tier is applied: replaying an older tombstone would remove a tier for a moment. Tiers
// that a re-created list lacks are kept, because a timeline without a tier would treat that tier's records as sent.
func (s *Service) openTierTable(ctx context.Context) error {
	old := s.table.Load()
	if old != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, reopenTimeout)
		defer cancel()
	}
	// The id is read first, so that a topic that is re-created during this call is detected later.
	resp, err := kafka.MetadataWithOrigins(ctx, s.cl, []string{delayformat.TierTopic})
	if err != nil {
		return fmt.Errorf("describe topic %s: %w", delayformat.TierTopic, err)
	}
	next := &tierTable{}
	if len(resp.Topics) == 1 {
		next.id = listIDOf(resp, &resp.Topics[0])
	}
	var mu sync.Mutex
	apply, latest, caughtUp := s.tiers.apply(s.log), map[string]*kgo.Record{}, false
	next.Table, err = kafka.OpenTable(ctx, s.cluster, delayformat.TierTopic, func(r *kgo.Record) {
		mu.Lock()
		defer mu.Unlock()
		if caughtUp {
			apply(r)
		} else {
			latest[string(r.Key)] = r
		}
	})
	if err != nil {
		return err
	}
	if old != nil {
		old.Close()
		s.cl.PurgeTopicsFromClient(delayformat.TierTopic) // announce would keep writing to the id of a deleted topic
	}
	mu.Lock()
	unlisted := slices.DeleteFunc(s.tiers.list(), func(t delayformat.Tier) bool { return latest[t.Topic] != nil })
	for _, r := range latest {
		apply(r)
	}
	caughtUp = true
	mu.Unlock()
	s.table.Store(next)
	s.restoreTiers(ctx, unlisted)
	return nil
}

// restoreTiers writes tiers back to a re-created list that lacks them. Otherwise an instance that starts later would stop
// the partitions that have read from these tiers, and its layout would never match that of this instance.
func (s *Service) restoreTiers(ctx context.Context, unlisted []delayformat.Tier) {
	err := delaytopics.WriteList(ctx, s.cl, unlisted)
	for _, t := range unlisted {
		if err != nil {
			s.log.Error("cannot restore a tier in the tier list; create the tier again, or delivery stops after a restart",
				slog.String("topic", t.Topic), slog.Any("error", err))
			continue
		}
		s.log.Warn("restored a tier that was missing from the tier list", slog.String("topic", t.Topic))
	}
}
