package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/broker/internal/config/keys"
	"github.com/weirstream/weir/broker/internal/controller"
)

// lossCheck returns the check that keeps a protected broker from serving with outdated ACLs and users. A broker that
// uses neither gets nil, and starts with the metadata that remains.
func (cs *components) lossCheck() *controller.LossCheck {
	s, logger := &cs.node.settings, cs.node.logger
	if !s.acl.enabled && !s.acl.acceptLoss && !slices.ContainsFunc(s.listeners, func(l listener) bool { return l.usesSASL() }) {
		return nil
	}
	if s.acl.acceptLoss {
		logger.Warn("this broker starts even if it has lost ACLs and users; remove the key after this start",
			slog.String("key", keys.AcceptMetadataLoss))
	}
	return &controller.LossCheck{LastEpoch: cs.lastEpoch, OnLoss: func(loss error) error {
		if s.acl.acceptLoss {
			logger.Error("starting with lost metadata; check the ACLs, users and quotas before you admit clients", slog.Any("error", loss))
			return nil
		}
		return fmt.Errorf("%w, so denials may be gone, and deleted ACLs, users and passwords may be back. "+
			"If the cluster has three or more brokers, move that directory aside and start with --join and another broker's address. "+
			"Otherwise restore the data directory from a backup, or accept the loss: keep clients away, start once with "+
			"--set %s=true, and check the ACLs and users", loss, keys.AcceptMetadataLoss)
	}}
}
