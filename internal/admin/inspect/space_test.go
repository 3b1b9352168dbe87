package inspect

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/env"
)

// TestCheckDiskSpaceReportsFullDisk covers the case where the client's own error is only a timeout.
func TestCheckDiskSpaceReportsFullDisk(t *testing.T) {
	t.Parallel()
	e, disk := env.Real(), env.NewMemFS()
	e.FS = disk
	node, err := broker.New(broker.Config{Dir: "/data", Listen: "127.0.0.1:0", Env: e})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- node.Run(ctx) }()
	defer func() { disk.SetCapacity(0); stop(); <-done }()
	<-node.Ready()
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addrs()["PLAINTEXT"].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := CheckDiskSpace(t.Context(), kadm.NewClient(client)); err != nil {
		t.Errorf("a disk without limits: %v", err)
	}
	disk.SetCapacity(1)
	if err := CheckDiskSpace(t.Context(), kadm.NewClient(client)); err == nil || !strings.Contains(err.Error(), "the disk of broker 1 is full: 0 bytes are free for /data") {
		t.Errorf("a full disk: %v", err)
	}
}
