package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
)

// Until says where a failover ends.
type Until string

// The choices. Without one, a failover ends at the point if there is one, and asks if that is far behind the copy.
const (
	UntilPoint Until = "point" // the last point that splits no transaction
	UntilEnd   Until = "end"   // wherever the copy of each partition ends
)

// maxPointLag is how far a point may be behind the copy before a failover asks which of the two it should keep.
const maxPointLag = 5 * time.Minute

// checkPoint returns an error if the operator has to choose where the failover of some topics ends.
func (p *promoter) checkPoint(ctx context.Context, topics []*logcopy.Topic) error {
	if err := p.forgetFailover(ctx); err != nil {
		return err
	}
	point := cmp.Or(p.entry.Failover(), p.entry.Point()) // other topics may have gone on since a failover of some was interrupted
	if point == nil && p.Until == UntilPoint {
		return fmt.Errorf("the mirror has no point: %s; nothing was promoted; use --until end", p.whyNoPoint())
	}
	if err := p.checkMembersStored(ctx); err != nil {
		return err
	}
	if point != nil && p.Until != UntilEnd {
		if err := p.checkLosses(ctx, point, topics); err != nil {
			return err
		}
	}
	unlimited := ends{} // a runner has limited the withheld offsets, and asking for the ends may take time
	for _, t := range topics {
		unlimited[t.Name] = slices.Repeat([]int64{math.MaxInt64}, len(t.Leaders))
	}
	return p.awaitStored(ctx, p.withheldGroups(unlimited), unlimited.byPartition())
}

// checkLosses returns an error if a failover to a point gives up more than the operator has agreed to, or a group cannot go back to it.
func (p *promoter) checkLosses(ctx context.Context, point *mirrorstate.Point, topics []*logcopy.Topic) error {
	listed, copied, goesBack := p.listEnds(ctx, topics), ends{}, false
	for _, t := range topics {
		for i := range t.Leaders {
			end, grown := lastGrowth(p.entry.Topics[t.Name], i, listed[t.Name][int32(i)].Offset)
			at := point.Topics[t.Name].Partition(i)
			copied[t.Name] = append(copied[t.Name], end)
			goesBack = goesBack || end > at.Stable() && point.Covers(t.Name) && t.Name != mirrorstate.SchemasTopic
			if lag := grown.Sub(point.At); lag > maxPointLag && end > at.End && point.Covers(t.Name) && p.Until == "" {
				return fmt.Errorf("the last point that splits no transaction is from %s, and the copy of %s-%d is up to %v newer; nothing was promoted; "+
					"add --until point to set the later records aside, or --until end to keep them",
					point.At.Format(time.RFC3339), t.Name, i, lag.Round(time.Second))
			}
		}
	}
	if err := p.checkAddedGroups(point, copied); goesBack && err != nil {
		return fmt.Errorf("%w; nothing was promoted; use --until end to keep all records, or %s", err, excludeAndReset)
	}
	covered := maps.Clone(copied)
	maps.DeleteFunc(covered, func(name string, _ []int64) bool { return !point.Covers(name) })
	if len(covered) == 0 {
		return nil
	}
	return p.awaitStored(ctx, p.pointGroups(point), rewound(point, topics, copied, covered))
}

const excludeAndReset = "add the groups to --exclude-groups with weir mirror alter, and set their offsets with weir group reset"

// checkAddedGroups returns an error if groups have got offsets in some topics which a point cannot take back, because it did not select them.
func (p *promoter) checkAddedGroups(point *mirrorstate.Point, topics ends) error {
	then, _ := point.Mirror.Selection() // both were validated when they were stored
	now, _ := p.entry.Mirror.Selection()
	added := slices.DeleteFunc(sortedKeys(p.entry.Groups), func(name string) bool {
		g := p.entry.Groups[name]
		read := slices.Concat(sortedKeys(g.Committed), sortedKeys(g.Pending), sortedKeys(g.Members.Withheld.Offsets))
		return !now.Group(name) || !slices.ContainsFunc(read, func(topic string) bool {
			return topics[topic] != nil && (!then.Group(name) || !then.Topic(topic))
		})
	})
	if len(added) == 0 {
		return nil
	}
	return fmt.Errorf("these groups or their topics were added to the mirror after its point, so they would skip the records whose results are set "+
		"aside: %s", strings.Join(added, ", "))
}

// listEnds returns those end offsets that the target can tell. A partition without a leader must not keep the others from their failover.
func (p *promoter) listEnds(ctx context.Context, topics []*logcopy.Topic) kadm.ListedOffsets {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	listed, _ := kadm.NewClient(p.target.cl).ListEndOffsets(ctx, names...)
	return listed
}

// lastGrowth returns the end of a partition's copy, and a time since which that has not grown. Records that no runner has reported,
// such as those of a failed cutover, may have been copied just now.
func lastGrowth(t mirrorstate.TopicStatus, index int, listed int64) (end int64, grown time.Time) {
	var s mirrorstate.PartitionStatus
	if index < len(t.Partitions) {
		s = t.Partitions[index]
	}
	if listed > s.Copied || s.Grown.IsZero() {
		return max(listed, s.Copied), time.Now()
	}
	return s.Copied, s.Grown
}

func (p *promoter) whyNoPoint() string {
	return cmp.Or(p.entry.Status.PointProblem, "its runner has not stored one")
}

// forgetFailover deletes the point that an earlier failover has chosen, unless that was interrupted and has left topics sealed.
func (p *promoter) forgetFailover(ctx context.Context) error {
	if p.entry.Failover() == nil {
		return nil
	}
	topics, err := p.ownTopics(ctx, nil)
	if err != nil || slices.ContainsFunc(topics, func(t *logcopy.Topic) bool { return t.Origin.State == extension.Sealed }) {
		return err
	}
	if err := p.store.Write(ctx, p.entry.Mirror.PutFailover(nil)); err != nil {
		return err
	}
	return p.reload(ctx)
}

// exemptFromPoint takes topics that a cutover has compared out of the mirror's point. If a failover has to finish that cutover, it must
// not take them back: they are complete, and some of them may have been promoted at their ends already.
func (p *promoter) exemptFromPoint(ctx context.Context, compared ends) error {
	point := p.entry.Point()
	if point == nil {
		return nil
	}
	for name := range compared {
		delete(point.Topics, name)
		point.Exempt = append(point.Exempt, name)
	}
	return p.store.Write(ctx, p.entry.Mirror.PutPoint(point))
}

// endAtPoint makes sealed topics, whose ends are known, and their groups what they were at the mirror's point. It returns the topics
// for which it has. Elsewhere, groups get the last offsets that a runner has read. It can be repeated.
//
// No application may start before all of that is done, and they start as soon as they see a promoted topic. So the topics stay sealed.
func (p *promoter) endAtPoint(ctx context.Context, copied ends) (atPoint ends, err error) {
	if err := p.choosePoint(ctx, copied); err != nil {
		return nil, err
	}
	err = p.commitStored(ctx, p.withheldGroups(copied), func([]*logcopy.Topic) map[logcopy.TopicPartition]int64 { return copied.byPartition() })
	if err != nil || p.point == nil {
		return nil, err
	}
	var later map[string]laterRecords
	err = kafka.Retry(ctx, electionTimeout, func() (err error) {
		atPoint, later, err = p.findLater(ctx, copied)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := p.checkAddedGroups(p.point, copied); err != nil && len(later) > 0 && p.Until != UntilEnd { // a runner has gone on until the seal
		return nil, fmt.Errorf("%w; add --until end to keep all records", err)
	}
	if err := p.copyAside(ctx, later); err != nil {
		return nil, fmt.Errorf("save the records that are later than the point: %w; to keep them in their topics instead, add --until end", err)
	}
	err = p.setOrigins(ctx, func(name string) bool { return later[name].spans != nil }, extension.Sealed, func(t *logcopy.Topic) extension.Origin {
		o := t.Origin
		o.SetAside = later[t.Name].spans
		return o
	})
	if err == nil {
		err = kafka.Retry(ctx, electionTimeout, func() error { return p.checkBrokersKnow(ctx, sortedKeys(later)) })
	}
	if err != nil || len(atPoint) == 0 {
		return atPoint, err
	}
	p.entry.Status.GroupsSynced = p.point.At
	return atPoint, p.commitStored(ctx, p.pointGroups(p.point), func(topics []*logcopy.Topic) map[logcopy.TopicPartition]int64 {
		return rewound(p.point, topics, copied, atPoint)
	})
}

// choosePoint sets p.point, and stores it first if it is new. The topics are sealed, so no runner changes them beyond what it reads.
func (p *promoter) choosePoint(ctx context.Context, copied ends) error {
	if err := p.reload(ctx); err != nil {
		return err
	}
	if p.point = p.entry.Failover(); p.point != nil || len(copied) == 0 || p.Until == UntilEnd {
		return nil
	}
	if p.point = p.entry.Point(); p.point == nil {
		return nil
	}
	return p.store.Write(ctx, p.entry.Mirror.PutFailover(p.point))
}

// laterRecords are the records of a topic that are not part of the point.
type laterRecords struct {
	topic *logcopy.Topic
	spans map[int32][]extension.Span
}

// findLater returns the topics that can end at the point, and the records that they have beyond it.
func (p *promoter) findLater(ctx context.Context, copied ends) (atPoint ends, later map[string]laterRecords, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	topics, err := p.ownTopics(ctx, func(name string) bool { return copied[name] != nil })
	if err != nil || len(topics) == 0 {
		return nil, nil, err
	}
	listed, err := kafka.Check(kadm.NewClient(p.target.cl).ListStartOffsets(ctx, sortedKeys(copied)...))
	if err != nil {
		return nil, nil, inTarget(err)
	}
	atPoint, later = ends{}, map[string]laterRecords{}
	for _, t := range topics {
		starts := make([]int64, len(copied[t.Name]))
		for i := range starts {
			starts[i] = listed[t.Name][int32(i)].Offset
		}
		spans, ok := t.Origin.SetAside, t.Origin.SetAside != nil // an interrupted attempt has decided that
		if !ok && p.Until != UntilEnd {
			spans, ok = p.point.Later(t.Name, kafka.TopicID(t.TopicID), &t.Origin, starts, copied[t.Name])
		}
		if ok {
			atPoint[t.Name] = copied[t.Name]
		}
		if len(spans) > 0 && t.Name != mirrorstate.SchemasTopic { // later schemas harm nothing, and the records that are set aside need them
			later[t.Name] = laterRecords{t, spans}
		}
	}
	return atPoint, later, nil
}

// checkBrokersKnow returns nil if no running broker serves the records that were set aside in some topics.
func (p *promoter) checkBrokersKnow(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	m, err := kadm.NewClient(p.target.cl).BrokerMetadata(ctx)
	for _, broker := range m.Brokers {
		req := kmsg.NewPtrMetadataRequest()
		for _, name := range topics {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		extension.Attach(&req.UnknownTags, struct{}{})
		resp, err := req.RequestWith(ctx, p.target.cl.Broker(int(broker.NodeID)))
		if err == nil && slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			l, _ := kafka.LineageOf(resp, &t) // an origin that cannot be read has nothing set aside
			return l.Origin.SetAside == nil
		}) {
			err = errors.New("its metadata is behind")
		}
		if err != nil {
			return fmt.Errorf("broker %d of the target: %w", broker.NodeID, err)
		}
	}
	return inTarget(err)
}

// rewound returns the partitions in which groups get the offsets of the point, with their ends.
//
// Those of a topic that keeps its end are among them. A group that stayed ahead there would never repeat the results that are set aside
// in other topics. But the offsets of a source that had diverged, or of an earlier topic, may name other records than the copy has.
func rewound(point *mirrorstate.Point, topics []*logcopy.Topic, copied, atPoint ends) map[logcopy.TopicPartition]int64 {
	all := map[logcopy.TopicPartition]int64{}
	for _, t := range topics {
		at := point.Topics[t.Name]
		for i, end := range copied[t.Name] {
			if atPoint[t.Name] != nil || at.ID == kafka.TopicID(t.TopicID) && !at.Partition(i).Diverged {
				all[logcopy.TopicPartition{Topic: t.Name, Index: int32(i)}] = end
			}
		}
	}
	return all
}
