package cli

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// connect makes a new client load metadata from the seed broker that responds first. On its own the client would try
// the seeds in order, and could spend the whole timeout on one that hangs.
func connect(ctx context.Context, client *kgo.Client, seeds []string) error {
	n, err := FirstToRespond(ctx, client.SeedBrokers())
	if err == nil && n > 0 {
		err = client.UpdateSeedBrokers(slices.Concat(seeds[n:], seeds[:n])...)
	}
	if err != nil {
		return err
	}
	return client.Ping(ctx)
}

// FirstToRespond sends a metadata request to all brokers concurrently, and returns the index of the first that responds.
func FirstToRespond(ctx context.Context, brokers []*kgo.Broker) (n int, err error) {
	type response struct {
		n   int
		err error
	}
	responses := make(chan response, len(brokers))
	for n, b := range brokers {
		go func() {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{} // none; nil would be all
			_, err := b.Request(ctx, req)
			responses <- response{n, err}
		}()
	}
	for range brokers {
		a := <-responses
		if n, err = a.n, a.err; err == nil {
			break
		}
	}
	return n, err
}
