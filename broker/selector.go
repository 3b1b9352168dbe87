package broker

import (
	"log/slog"

	"github.com/weirstream/weir/broker/internal/config/keys"
)

// rackAware reports whether leaders redirect consumers to followers. An unknown selector is not an error, because earlier
// releases ignored the key, and their configuration files must keep working.
func (n *Node) rackAware() bool {
	class := n.settings.selector
	if class != "" && class != keys.RackAwareSelector {
		n.logger.Warn("replica.selector.class names a Java class that Weir cannot load, so consumers read from leaders; remove the key to select replicas by rack",
			slog.String("class", class))
	}
	return class == keys.RackAwareSelector
}
