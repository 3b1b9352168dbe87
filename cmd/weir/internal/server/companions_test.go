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

func TestATakenPortDoesNotStopACompanion(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	addr := taken.Addr().String()
	for name, start := range map[string]listeningCompanion{"connect": connect.Companion, "delay": delay.Companion} {
		var said strings.Builder
		run, err := optionalAPI(addr, start)(&cli.CLI{Streams: cli.Streams{Err: &said}}, addr, nil, slog.New(slog.NewTextHandler(&said, nil)))
		if run == nil || err != nil || !strings.Contains(said.String(), "without its REST API") {
			t.Errorf("%s: %v; it says %s", name, err, said.String())
		}
	}
}
