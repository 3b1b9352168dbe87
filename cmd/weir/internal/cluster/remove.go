package cluster

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Remove unregisters a broker.
func Remove(ctx context.Context, client *kgo.Client, node int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = node
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return responseError(resp.ErrorCode, resp.ErrorMessage)
}

// responseError returns the error for a response's error code, with the broker's message if there is one.
func responseError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}
