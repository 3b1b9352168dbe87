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
	for name, start := range map[string]embeddedAPIService{"connect": connect.Embedded, "delay": delay.Embedded} {
		var output strings.Builder
		run, err := optionalAPI(addr, start)(&cli.CLI{Streams: cli.Streams{Err: &output}}, addr, nil, slog.New(slog.NewTextHandler(&output, nil)))
		if run == nil || err != nil || !strings.Contains(output.String(), "without its REST API") {
			t.Errorf("%s: %v; output: %s", name, err, output.String())
		}
	}
}
