package broker

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/weirstream/weir/internal/ops"
)

// openAdmin opens the admin listener, if one is configured. Failing to bind the default address does not fail startup,
// because all brokers on one machine share that default.
func (cs *components) openAdmin(ctx context.Context) error {
	n := cs.node
	if n.settings.admin == "" {
		return nil
	}
	admin := ops.New(ops.Options{
		Net: n.env.Net, Addr: n.settings.admin, Key: "weir.admin.listener", Metrics: cs.telemetry.Handler(),
		Ready: n.ready, Failed: cs.health, Full: func() bool { return cs.dir.Full() },
	})
	err := n.settings.checkDefaultAdmin()
	if err == nil {
		err = admin.Listen(ctx)
	}
	switch {
	case err == nil:
		cs.admin = admin
	case n.settings.adminRequired:
		return err
	default:
		n.logger.Warn("running without /metrics, /healthz and /readyz: the default address is not available", slog.Any("error", err))
	}
	return nil
}

// checkDefaultAdmin keeps the default admin listener, which is opened first, from taking a configured listener's port.
func (s *settings) checkDefaultAdmin() error {
	_, port, _ := net.SplitHostPort(s.admin) // Listen reports a malformed address
	for _, l := range s.listeners {
		if !s.adminRequired && l.port != 0 && port == strconv.Itoa(int(l.port)) {
			return fmt.Errorf("weir.admin.listener=%s: listener %s uses that port; choose another port", s.admin, l.name)
		}
	}
	return nil
}
