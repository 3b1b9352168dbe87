package client

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// member signals its assignments and revocations on channels.
type member struct {
	stubRebalancer
	gotAssignment, revoked chan struct{}
	assigned               chan []runtime.TopicPartition
	resume                 chan struct{} // closed when Revoked may return
}

func (m *member) Assigned(_ context.Context, tps []runtime.TopicPartition) { m.assigned <- tps }

func (m *member) Revoked(_ context.Context, tps []runtime.TopicPartition) {
	if len(tps) > 0 {
		m.revoked <- struct{}{}
		<-m.resume
	}
}

func (m *member) SetAssignment(_, _, _ []runtime.TaskID) { m.gotAssignment <- struct{}{} }

// One member revokes tasks for another, and both are killed before the tasks are reassigned. All tasks must run after
// they restart.
func TestKillInAMoveOnBroker(t *testing.T) {
	brokers := os.Getenv("WEIR_TEST_BROKERS")
	if brokers == "" {
		t.Skip("WEIR_TEST_BROKERS is not set")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	o := options(t)
	o.Brokers, o.Group = strings.Split(brokers, ","), fmt.Sprintf("weir-test-move-%d", time.Now().UnixNano())
	cl, err := kgo.NewClient(kgo.SeedBrokers(o.Brokers...), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	const partitions = 4
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopics(ctx, partitions, 1, nil, o.Topics...); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = adm.DeleteTopics(context.WithoutCancel(ctx), o.Topics...) }()

	dial := func(instance string) (*member, *Worker) {
		t.Helper()
		m := &member{
			gotAssignment: make(chan struct{}, 9), revoked: make(chan struct{}, 9),
			assigned: make(chan []runtime.TopicPartition, 9), resume: make(chan struct{}),
		}
		o := o
		o.Instance, o.Process = instance, instance
		w, err := Dial(ctx, o, m)
		if err != nil {
			t.Fatal(err)
		}
		return m, w
	}
	await := func(what string, c <-chan struct{}) {
		t.Helper()
		select {
		case <-c:
		case <-ctx.Done():
			t.Fatalf("%s: %v", what, ctx.Err())
		}
	}
	one, first := dial("one")
	await("the first member gets its assignment", one.gotAssignment)
	two, second := dial("two")
	await("the second member gets its assignment", two.gotAssignment)
	await("the first member revokes tasks", one.revoked)
	for _, w := range []*Worker{first, second} {
		w.Kill()
	}
	close(one.resume)

	one, first = dial("one")
	two, second = dial("two")
	for _, m := range []*member{one, two} {
		close(m.resume)
	}
	for run := 0; run < 2*partitions; {
		select {
		case tps := <-one.assigned:
			run += len(tps)
		case tps := <-two.assigned:
			run += len(tps)
		case <-ctx.Done():
			t.Fatalf("%d of %d partitions are read", run, 2*partitions)
		}
	}
	for _, w := range []*Worker{first, second} {
		if err := w.Close(ctx, true); err != nil {
			t.Error(err)
		}
	}
}
