package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// A GroupTransactSession of franz-go commits what the member polled up to. Programs that commit other
// offsets send from a client of its own, and put them into its transactions with what is here.

const (
	// namesLast is the last version of TxnOffsetCommit that names topics.
	namesLast = 5
	// implicitSince is the transaction.version at which a commit of offsets adds
	// the group to the transaction (KIP-890).
	implicitSince = 2
)

// OffsetsByName is an option of producers whose transactions hold offsets.
func OffsetsByName() kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), namesLast)
	return kgo.MaxVersions(versions)
}

// AddsGroupsImplicitly asks whether a commit of offsets adds its group to the transaction.
func AddsGroupsImplicitly(ctx context.Context, cl *kgo.Client) (bool, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "weir", "1"
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return false, err
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "transaction.version" {
			return f.MaxVersionLevel >= implicitSince, nil
		}
	}
	return false, nil
}

// Member is the member of a group whose offsets a transaction holds.
type Member struct {
	Group       string
	Client      *kgo.Client
	Instance    string // "" for none
	Implicit    bool   // what AddsGroupsImplicitly says of the producer
	CheckMember CheckMember
}

// CheckMember is asked once it is clear as which member, and in which generation, offsets are committed; an error keeps them
// back. A member that was put out of its group and came back has a new generation, which is good for any
// partition. So it has to know that it has not lost those of the offsets on the way. Nil keeps back nothing.
type CheckMember func(member string) error

func (h CheckMember) ask(member string) error {
	if h == nil {
		return nil
	}
	return h(member)
}

// AddOffsets puts offsets into the open transaction of a producer, for as long as the member is one of its
// group (KIP-447). The transaction needs a record too: otherwise the client thinks that it is empty, and
// does not commit it.
func AddOffsets(ctx context.Context, producer *kgo.Client, id string, m *Member, offsets []Offset) error {
	member, generation := m.Client.GroupMetadata()
	if err := m.CheckMember.ask(member); err != nil {
		return err
	}
	pid, epoch, err := producer.ProducerID(ctx)
	if err != nil {
		return err
	}
	if !m.Implicit {
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = id, pid, epoch, m.Group
		resp, err := req.RequestWith(ctx, producer)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = id, pid, epoch, m.Group
	req.MemberID, req.Generation = member, generation
	if m.Instance != "" {
		req.InstanceID = &m.Instance
	}
	req.Topics = txnTopics(offsets)
	resp, err := req.RequestWith(ctx, producer)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, err)
			}
		}
	}
	return nil
}

func txnTopics(offsets []Offset) []kmsg.TxnOffsetCommitRequestTopic {
	var topics []kmsg.TxnOffsetCommitRequestTopic
	at := map[string]int{}
	for i := range offsets {
		o := &offsets[i]
		j, ok := at[o.Topic]
		if !ok {
			j = len(topics)
			at[o.Topic] = j
			t := kmsg.NewTxnOffsetCommitRequestTopic()
			t.Topic = o.Topic
			topics = append(topics, t)
		}
		p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = o.Partition, o.Next, &o.Metadata
		topics[j].Partitions = append(topics[j].Partitions, p)
	}
	return topics
}
