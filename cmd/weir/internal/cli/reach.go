package cli

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reach has a new client learn the cluster from the first of its seeds that answers. The client alone would try them in order,
// and spend all its time on one that hangs.
func reach(ctx context.Context, client *kgo.Client, seeds []string) error {
	n, err := Quickest(ctx, client.SeedBrokers())
	if err == nil && n > 0 {
		err = client.UpdateSeedBrokers(slices.Concat(seeds[n:], seeds[:n])...)
	}
	if err != nil {
		return err
	}
	return client.Ping(ctx)
}

// Quickest asks all brokers at once, and returns the index of the first that answers.
func Quickest(ctx context.Context, brokers []*kgo.Broker) (n int, err error) {
	type answer struct {
		n   int
		err error
	}
	answers := make(chan answer, len(brokers))
	for n, b := range brokers {
		go func() {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{} // none; nil would be all
			_, err := b.Request(ctx, req)
			answers <- answer{n, err}
		}()
	}
	for range brokers {
		a := <-answers
		if n, err = a.n, a.err; err == nil {
			break
		}
	}
	return n, err
}
