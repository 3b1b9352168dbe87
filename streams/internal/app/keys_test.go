package app

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/weirstream/weir/internal/kafka"
)

func TestRecentKeysFailWithTheirRequests(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so nothing is dialed
	keys, err := recentKeys(ctx, kafka.Cluster{Brokers: []string{"127.0.0.1:1"}, Logger: slog.New(slog.DiscardHandler)}, "app", "in")
	if keys != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v", keys, err)
	}
}
