package worker

import (
	"fmt"
	"net"

	"github.com/weirstream/weir/connect/plugin"
)

// checkAddress fails if another connector listens on the address of this one, even one that is paused or stopped. The operating system
// would give the port to whichever starts first, which would then acknowledge the other's events and store them in the wrong topic.
func (w *Worker) checkAddress(name string, config map[string]string) error {
	own := w.addressOf(config)
	if own == "" {
		return nil
	}
	for _, other := range w.Names() {
		c, _ := w.state.connector(other)
		if fixed := w.Connectors[other]; fixed != nil { // it replaces the stored one, so that two connectors can swap their ports
			c.Config = fixed
		}
		if other != name && overlap(own, w.addressOf(c.Config)) {
			return fmt.Errorf("connector %s already has the address %s; choose another port, or delete that connector", other, own)
		}
	}
	return nil
}

// addressOf returns the address on which a connector listens, or "".
func (w *Worker) addressOf(config map[string]string) string {
	connector := w.Catalog.Connector(config["connector.class"])
	if connector == nil || connector.Address == nil {
		return ""
	}
	if values, err := w.providers.Resolve(config); err == nil { // a connector keeps its address while its secret is missing
		config = values
	}
	return connector.Address(plugin.NewConfig(connector.Keys, config))
}

// overlap reports whether two addresses may reach the same socket. A name may stand for any IP address.
func overlap(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	ipA, ipB := net.ParseIP(hostA), net.ParseIP(hostB)
	areApart := ipA != nil && ipB != nil && !ipA.IsUnspecified() && !ipB.IsUnspecified() && !ipA.Equal(ipB)
	return portA == portB && portA != "" && portA != "0" && !areApart
}
