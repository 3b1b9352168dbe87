package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// TestGrowAndShrink goes from three brokers to five and back to three others, under load and with kills during the moves.
// At full size, the load includes the pv-uv example.
func TestGrowAndShrink(t *testing.T) {
	c := rig.StartWeirCluster(t, 3, nil)
	o := newOperator(t, c)
	var views *pageViews
	if testkit.Full() {
		views = o.startPageViews()
	}
	l := newLoad(t, c, "t")
	o.fill("filled", 24, 3, 12<<20)
	o.awaitGroupProgress()
	c.Add()
	c.Add()
	if status := o.output("cluster", "status"); !strings.Contains(status, "weir cluster rebalance") {
		t.Errorf("the status does not suggest a rebalance:\n%s", status)
	}
	o.moveWithKills(c.Nodes[3], "rebalance")
	o.expectEven(5)
	o.moveWithKills(c.Nodes[1], "retire", "1", "2")
	o.expectEven(3)
	retired := c.Nodes[:2]
	for _, n := range retired {
		t.Cleanup(func() { n.Stop(syscall.SIGKILL) })
	}
	c.Nodes = c.Nodes[2:]
	o.awaitQuorum()
	l.awaitProgress(time.Now(), "two brokers were retired")
	l.finish()
	if views != nil {
		views.finish()
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, n := range retired {
		n.Stop(syscall.SIGKILL)
		if out, err := n.Command(ctx).CombinedOutput(); err == nil || !strings.Contains(string(out), "was retired") {
			t.Errorf("a retired broker was started again: %v\n%s", err, out)
		}
	}
}

// TestThrottledMoveKeepsItsRate moves 60 MB off one broker at 5 MB/s.
func TestThrottledMoveKeepsItsRate(t *testing.T) {
	if !*timed {
		t.Skip("set -timed")
	}
	c := rig.StartWeirCluster(t, 3, nil)
	o := newOperator(t, c)
	o.fill("filled", 12, 1, 180e6)
	start := time.Now()
	t.Log(o.output("cluster", "retire", "3", "--yes", "--throttle", "5MB"))
	rate := 60 / time.Since(start).Seconds()
	if t.Logf("%.2f MB/s", rate); rate < 4 || rate > 6 {
		t.Error("want 5 MB/s within 20 %")
	}
}

// TestRetireAHungBroker runs the command before the broker is fenced, and then watches the slow move.
func TestRetireAHungBroker(t *testing.T) {
	testkit.Soak(t, "it waits for timeouts")
	c := rig.StartWeirCluster(t, 3, nil)
	o := newOperator(t, c)
	o.fill("filled", 3, 2, 12e6)
	const hang = 18 * time.Second
	hung, start := o.controller(), time.Now()
	var paused sync.WaitGroup
	paused.Go(func() { hung.Pause(hang) })
	out, err := o.command(t.Context(), "cluster", "retire", fmt.Sprint(hung.ID), "--dry-run").CombinedOutput()
	t.Logf("after %v:\n%s", time.Since(start), out)
	if err != nil || time.Since(start) > hang || !strings.Contains(string(out), "default.replication.factor is 3") {
		t.Errorf("want a plan with a warning while the broker hangs: %v", err)
	}
	paused.Wait()
	o.brokers()

	var progress strings.Builder
	cmd := o.command(t.Context(), "cluster", "retire", fmt.Sprint(hung.ID), "--yes", "--throttle", "100kB")
	cmd.Stderr = &progress
	o.check(cmd.Start())
	rig.Wait(t, "healthy status during the move", func() bool {
		return strings.Contains(o.output("cluster", "status", "--check"), "being moved")
	})
	o.output("cluster", "retire", "--wait", "--throttle", "2MB")
	if err := cmd.Wait(); err != nil || !strings.Contains(progress.String(), "MB left to copy") {
		t.Errorf("want progress in bytes: %v", err)
	}
	t.Log(&progress)
}

// fill creates a topic with that many bytes, evenly spread.
func (o *operator) fill(topic string, partitions int32, factor int16, bytes int) {
	o.t.Helper()
	_, err := o.adm.CreateTopic(o.t.Context(), partitions, factor, nil, topic)
	o.check(err)
	producer := o.c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10))
	defer producer.Close()
	records, value := make([]*kgo.Record, bytes/10_000), make([]byte, 10_000)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: int32(i) % partitions, Value: value}
	}
	o.check(producer.ProduceSync(o.t.Context(), records...).FirstErr())
}

func (o *operator) command(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, rig.Binary(), append(args, "-b", strings.Join(o.c.Addrs(), ","))...)
}

// output runs a command until it succeeds, and returns what it prints.
func (o *operator) output(args ...string) (text string) {
	o.t.Helper()
	o.await(func(ctx context.Context) error {
		var notices strings.Builder
		cmd := o.command(ctx, args...)
		cmd.Stderr = &notices
		out, err := cmd.Output()
		if text = string(out); err != nil {
			return fmt.Errorf("weir %v: %w\n%s%s", args, err, out, &notices)
		}
		return nil
	})
	return text
}

type brokerStatus struct {
	Node            int
	Vote            string
	Leads, Replicas int
}

func (o *operator) brokers() []brokerStatus {
	o.t.Helper()
	var status struct{ Brokers []brokerStatus }
	o.check(json.Unmarshal([]byte(o.output("cluster", "status", "--check", "-o", "json")), &status))
	return status.Brokers
}

// moveWithKills starts a slow plan. It kills the command, the controller and one more broker, and then lets the plan finish.
func (o *operator) moveWithKills(victim *rig.Node, args ...string) {
	o.t.Helper()
	brokers := o.brokers()
	controller := o.c.Nodes[slices.IndexFunc(brokers, func(b brokerStatus) bool { return b.Vote == "leader" })]
	o.await(func(ctx context.Context) error { // on a busy machine a broker may be fenced for a moment, and the command then refuses
		var out strings.Builder
		cmd := o.command(ctx, slices.Concat([]string{"cluster"}, args, []string{"--yes", "--throttle", "100kB"})...)
		cmd.Stdout, cmd.Stderr = &out, &out
		o.check(cmd.Start())
		running := false
		for !running && ctx.Err() == nil {
			status, _ := o.command(ctx, "cluster", "status").Output()
			running = strings.Contains(string(status), "a plan is running")
		}
		_ = cmd.Process.Kill() // it may have exited
		if err := cmd.Wait(); !running {
			return fmt.Errorf("no plan is running: %w\n%s", err, &out)
		}
		return nil
	})
	for _, n := range []*rig.Node{controller, victim} {
		n.Stop(syscall.SIGKILL)
		n.Start(o.t)
		o.c.Await()
		time.Sleep(2 * time.Second)
	}
	o.output("cluster", args[0], "--wait", "--throttle", "20MB")
}

// expectEven waits until the cluster has that many brokers, whose replicas and leaders are within 10 % of the average, or
// within one where that is less.
func (o *operator) expectEven(size int) {
	o.t.Helper()
	rig.Wait(o.t, fmt.Sprint(size, " even brokers"), func() bool {
		brokers, replicas, leaders := o.brokers(), 0, 0
		o.t.Logf("%+v", brokers)
		for _, b := range brokers {
			replicas, leaders = replicas+b.Replicas, leaders+b.Leads
		}
		off := func(n, total int) bool { return max(n*size-total, total-n*size) > max(total/10, size-1) }
		uneven := slices.ContainsFunc(brokers, func(b brokerStatus) bool { return off(b.Replicas, replicas) || off(b.Leads, leaders) })
		if uneven {
			o.output("cluster", "elect") // the killed brokers would get their partitions back within 30 s
		}
		return len(brokers) == size && !uneven
	})
}
