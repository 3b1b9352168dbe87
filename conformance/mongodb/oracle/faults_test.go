package oracle

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
)

// fault takes a process away and brings it back, while the writes go on.
type fault struct {
	name   string
	inject func(*site)
}

var workerFaults = []fault{
	{"worker killed", func(s *site) { s.interrupt(s.worker.Kill, s.startWorker) }},
	{"worker stopped", func(s *site) { s.interrupt(s.worker.Stop, s.startWorker) }},
}

var databaseFaults = []fault{
	{"primary stepped down", func(s *site) { source.StepDown(s.t) }},
	{"primary killed", func(s *site) {
		primary := source.Primary(s.t)
		primary.Kill()
		defer primary.Start(s.t) // also if the seed fails, since the next one needs it
		source.Primary(s.t)
	}},
	{"target killed", func(s *site) { s.interrupt(s.target.Members[0].Kill, func() { s.target.Members[0].Start(s.t) }) }},
	{"target stopped", func(s *site) { s.interrupt(s.target.Members[0].Stop, func() { s.target.Members[0].Start(s.t) }) }},
}

// interrupt stops a process, lets a backlog grow, and starts it.
func (s *site) interrupt(stop, start func()) {
	stop()
	time.Sleep(time.Duration(s.faultRand.IntN(300)) * time.Millisecond)
	start()
}

// startWorker starts the worker. The target may then apply one of the sink's first writes, but report a failure, so that the sink repeats
// a batch. A kill has the same effect only if it hits a short moment.
func (s *site) startWorker() {
	s.t.Helper()
	if s.faultRand.IntN(3) > 0 {
		s.counts.add("fault: write applied without an acknowledgment")
		failure := doc("failCommands", bson.A{"update", "delete", "commitTransaction"}, "writeConcernError", doc("code", 64, "errmsg", "planted"))
		command := doc("configureFailPoint", "failCommand", "mode", doc("times", 1), "data", failure)
		rig.Eventually(s.t, "set a failpoint", func(ctx context.Context) error {
			return s.target.Client.Database("admin").RunCommand(ctx, command).Err()
		})
	}
	s.worker.Start()
}

// injected is a fault that has happened.
type injected struct {
	name string
	ends kadm.ListedOffsets // of the topics, just before
}

// disturb injects faults while the workload runs, in turn in the worker and in a database. It also adds a collection.
func (s *site) disturb(faults int) {
	s.t.Helper()
	pause, turn := s.start(), s.faultRand.IntN(2)
	for i := range faults {
		f := pick(s.faultRand, [][]fault{workerFaults, databaseFaults}[(i+turn)%2]...)
		s.faults = append(s.faults, injected{f.name, s.awaitProgress(int64(s.batch * (2 + s.faultRand.IntN(15))))})
		s.t.Log(time.Now().Format(time.StampMilli), f.name)
		if f.inject(s); i == 0 {
			pause()
			s.addCollection()
			pause = s.start()
		}
	}
	pause()
	for range 200 { // on a busy machine, the background makes few writes
		s.step()
	}
}

// awaitProgress waits until the topics have grown by some offsets, so that the next fault hits a source that is running.
func (s *site) awaitProgress(offsets int64) (ends kadm.ListedOffsets) {
	s.t.Helper()
	total := func() (sum int64) {
		ends = s.ends("seed")
		ends.Each(func(end kadm.ListedOffset) { sum += end.Offset })
		return sum
	}
	goal := total() + offsets
	for deadline := time.Now().Add(*patience); total() < goal; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatal("the source sends no records: ", s.worker.Status("source"))
		}
	}
	return ends
}

// countCases counts what the seed has exercised. A document that has not changed since the connector was created is from the snapshot.
func (s *site) countCases() {
	for _, step := range s.steps() {
		s.counts.add(step)
	}
	s.reference.count(s.counts)
	s.counts.addMany("document: fields in another order", s.reordered)
	var snapshot []record
	for id, history := range s.reference.histories {
		records := s.records[id]
		s.counts.addMany("records", len(records))
		if len(records) > 0 && !history[len(history)-1].time.After(s.created) {
			snapshot = append(snapshot, records[0])
		} else if len(records) > 0 && len(records) < len(history) && s.updates != documents {
			s.counts.add("document: changed before it was copied")
		}
	}
	for _, f := range s.faults {
		later := 0
		for _, r := range snapshot {
			if end, _ := f.ends.Lookup(r.Topic, r.Partition); r.Offset >= end.Offset {
				later++
			}
		}
		if later > 3*s.batch { // fewer may have been sent before the fault took effect
			s.counts.add("fault in the snapshot: " + f.name)
		} else {
			s.counts.add("fault in the stream: " + f.name)
		}
	}
}
