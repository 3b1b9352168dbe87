package consumer

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/delay/service"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// startDelayService runs a delay service until the test ends.
func startDelayService(t *testing.T, brokers []string) {
	t.Helper()
	s, err := service.New(service.Config{
		Properties: map[string]string{"bootstrap.servers": strings.Join(brokers, ",")}, Dir: testkit.Dir(t),
		Logger: slog.New(slog.NewTextHandler(testkit.KeptLog(t, "delay.log"), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-s.Ready():
	case err := <-done:
		t.Fatal(err)
	}
}
