package tracing_test

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel"

	"github.com/weirstream/weir/consumer"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/tracing"
)

func Example() {
	run := func(ctx context.Context, brokers []string) error {
		tracer := tracing.New(tracing.Config{}) // uses the global TracerProvider
		config := consumer.Config{Brokers: brokers, Group: "billing", Topics: []string{"orders"}, Tracer: tracer}
		return consumer.Run(ctx, config, func(ctx context.Context, r *consumer.Record, out *consumer.Output) error {
			_, span := otel.Tracer("billing").Start(ctx, "charge") // a child of "process orders"
			defer span.End()
			out.Send(&consumer.Record{Topic: "invoices", Key: r.Key, Value: r.Value})
			return nil
		})
	}
	_ = run
}

func ExampleTracer_Inject() {
	send := func(ctx context.Context, tracer *tracing.Tracer, brokers []string, order *kgo.Record) error {
		client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.WithHooks(tracer))
		if err != nil {
			return err
		}
		defer client.Close()
		tracer.Inject(ctx, order)
		return client.ProduceSync(ctx, order).FirstErr()
	}
	_ = send
}

func ExampleTracer_Extract() {
	tracer := tracing.New(tracing.Config{})
	process := func(r processor.Record[string, string]) error { // the same type as streams.Record
		_, span := otel.Tracer("fraud").Start(tracer.Extract(context.Background(), r.Headers), "score")
		defer span.End()
		return nil
	}
	_ = process
}
