package server

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/connect"
	"github.com/weirstream/weir/cmd/weir/internal/delay"
)

func TestEmbeddedServiceRunsIfPortIsInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	addr := taken.Addr().String()
	for name, service := range map[string]embeddedService{"connect": {connect.Embedded, addr, true}, "delay": {delay.Embedded, addr, true}} {
		var output strings.Builder
		opened, err := service.open(&cli.CLI{Streams: cli.Streams{Err: &output}}, cli.Embedding{
			Properties: map[string]string{"bootstrap.servers": addr}, Log: slog.New(slog.NewTextHandler(&output, nil)),
		})
		if opened.Run == nil || err != nil || !strings.Contains(output.String(), "without its REST API") {
			t.Errorf("%s: %v; output: %s", name, err, output.String())
		}
	}
}
