package alerts

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/consumer"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"

	"github.com/weirstream/weir/conformance/rig"
)

// program records a stream app or a consumer that reads the topic orders.
type program struct {
	*recording
	broker  *rig.Cluster
	client  *kgo.Client
	metrics http.Handler // nil while the program is not running
	exit    func()
	release chan struct{} // closed to let a stuck handler return
}

func newProgram(t *testing.T) *program {
	t.Helper()
	p := &program{recording: newRecording(t), broker: rig.StartWeir(t), release: make(chan struct{})}
	p.client = p.broker.Client(t)
	t.Cleanup(p.client.Close)
	rig.CreateTopic(t, p.client, "orders", 1, nil)
	p.targets["program"] = func() string {
		w := httptest.NewRecorder()
		if p.metrics != nil {
			p.metrics.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		}
		return w.Body.String()
	}
	return p
}

func (p *program) run(run func(context.Context) error, metrics http.Handler) {
	ctx, stop := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() { p.t.Log("Run returned:", run(ctx)) })
	p.metrics, p.exit = metrics, func() {
		stop()
		running.Wait()
		p.metrics = nil
	}
	p.t.Cleanup(p.exit)
}

// produce writes a record that has waited for an hour, since the test cannot.
func (p *program) produce(value string) {
	p.t.Helper()
	r := &kgo.Record{Topic: "orders", Value: []byte(value), Timestamp: time.Now().Add(-time.Hour)}
	if err := p.client.ProduceSync(p.t.Context(), r).FirstErr(); err != nil {
		p.t.Fatal(err)
	}
}

func (p *program) handle(value string) {
	switch value {
	case "stuck":
		select {
		case <-p.release:
		case <-p.t.Context().Done():
		}
	case "bad":
		panic("a bad record")
	}
}

func (p *program) startApp() {
	p.t.Helper()
	b := streams.NewBuilder()
	streams.From(b, "orders", serde.String(), serde.String()).Peek(func(_, value string) { p.handle(value) })
	topology, err := b.Build()
	if err != nil {
		p.t.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "billing", Brokers: []string{p.broker.Addr()}, StateDir: p.t.TempDir(), LeaveOnStop: true,
		Logger: slog.New(slog.NewTextHandler(p.t.Output(), nil)),
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.run(app.Run, app.Handler())
}

func (p *program) startConsumer() {
	p.t.Helper()
	c, err := consumer.New(consumer.Config{
		Group: "shipping", Brokers: []string{p.broker.Addr()}, Topics: []string{"orders"}, Logger: slog.New(slog.NewTextHandler(p.t.Output(), nil)),
	}, func(_ context.Context, r *consumer.Record, _ *consumer.Output) error {
		p.handle(string(r.Value))
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.run(c.Run, c.Handler())
	p.await(`consumer_partitions\S* [1-9]`)
}

func TestStreamApp(t *testing.T) {
	const running, caughtUp = `state="running"} 1\n(?s:.*)streams_record_age_seconds\S* 0`, `streams_record_age_seconds\S* 0`
	p := newProgram(t)
	p.startApp()
	p.await(running)
	p.quiet(15)

	p.produce("stuck")
	p.await(`streams_record_age_seconds\S* 3\d\d\d\S*`)
	p.fires(6, "AppLags")
	p.shows("Record age by stream app")
	close(p.release)
	p.await(caughtUp)
	p.quiet(2)
	p.shows("Records processed per second by stream app")

	p.exit() // a deploy
	p.quiet(3)
	p.startApp()
	p.await(running)
	p.quiet(10)

	p.produce("bad")
	p.await(`state="failed"} 1`)
	p.fires(2, "AppFailed")
	p.shows("Apps failed or down")
	p.exit()
	p.fires(4, "AppDown")
	p.shows("Apps failed or down")
	p.startApp() // a supervisor restarts it, and it fails again
	p.fires(1, "AppDown")
	p.await(`state="failed"} 1`)
	p.exit()
	p.fires(60, "AppDown")
	p.check()
}

func TestConsumer(t *testing.T) {
	p := newProgram(t)
	p.startConsumer()
	p.quiet(15)

	p.produce("stuck")
	p.await(`consumer_record_age_seconds\S* 3\d\d\d\S*`)
	p.fires(6, "ConsumerLags")
	p.shows("Record age by consumer")
	close(p.release)
	p.await(`consumer_record_age_seconds\S* 0`)
	p.quiet(2)

	p.exit() // a deploy
	p.quiet(3)
	p.startConsumer()
	p.quiet(10)

	p.exit()
	p.fires(6, "ConsumerDown")
	p.check()
}
