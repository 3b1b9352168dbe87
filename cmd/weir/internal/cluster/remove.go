package cluster

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Remove has a cluster forget a broker.
func Remove(ctx context.Context, client *kgo.Client, node int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = node
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return refusal(resp.ErrorCode, resp.ErrorMessage)
}

// refusal is what a broker answers where it does not do what it was asked for, with what it says about that.
func refusal(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}
