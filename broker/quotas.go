package broker

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/config/keys"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/quota"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/telemetry"
)

// quotas is a node's quota manager with the settings that it was last given.
type quotas struct {
	*quota.Manager
	settings  quota.Settings
	overrides string // max.connections.per.ip.overrides
}

// newQuotas returns a quota manager and registers its metrics. They have no label for the client, which chooses its own id.
func newQuotas(clock env.Clock, r *telemetry.Registry) quotas {
	var counts, millis [quota.NumKinds]*telemetry.Meter
	for kind := range quota.NumKinds {
		labels := telemetry.Labels{"quota": kind.String()}
		counts[kind] = r.Meter("weir_quota_throttled", "Requests and connections that were throttled.", labels)
		millis[kind] = r.Meter("weir_quota_throttle_time_ms", "Throttle time imposed on clients, in milliseconds.", labels)
	}
	return quotas{Manager: quota.NewManager(clock, func(kind quota.Kind, d time.Duration) {
		counts[kind].Mark(1)
		millis[kind].Mark(d.Milliseconds())
	})}
}

// updateQuotas applies the quotas, the connection rates and the listeners' connection limits of a new metadata image.
func (cs *components) updateQuotas(from, to *metadata.Image) {
	current := cs.configs.node(to)
	cs.updateOverrides(current.text("max.connections.per.ip.overrides"))
	window := func(prefix string) quota.Window {
		return quota.Window{Samples: int(current.int(prefix + ".num")), Size: time.Duration(current.int(prefix+".size.seconds")) * time.Second}
	}
	s := quota.Settings{
		Window: window("quota.window"), MutationWindow: window("controller.quota.window"), ConnectionRates: map[string]float64{},
	}
	if rate := current.int(keys.ConnectionRate); rate < math.MaxInt32 {
		s.ConnectionRates[""] = float64(rate)
	}
	for name, rate := range cs.ownValues(current.scopes, keys.ConnectionRate) {
		s.ConnectionRates[name] = float64(rate)
	}
	cs.server.LimitListeners(cs.ownValues(current.scopes, "max.connections"))
	if !to.SharesQuotas(from) || !reflect.DeepEqual(s, cs.quotas.settings) {
		cs.quotas.settings = s
		cs.quotas.Update(to.Quotas(), s)
	}
}

// ownValues returns the values that listeners have for an integer key, by listener name. They do not inherit the broker's.
func (cs *components) ownValues(scopes config.Scopes, key string) map[string]int {
	values := map[string]int{}
	for i := range cs.node.settings.listeners {
		name := cs.node.settings.listeners[i].name
		for _, scope := range []map[string]string{scopes.Static, scopes.BrokerDefault, scopes.Broker} {
			if n, err := strconv.Atoi(strings.TrimSpace(scope[config.ListenerKey(name, key)])); err == nil { // validated, so an error means unset
				values[name] = n
			}
		}
	}
	return values
}

// updateOverrides applies max.connections.per.ip.overrides.
func (cs *components) updateOverrides(value string) {
	if value == cs.quotas.overrides {
		return
	}
	cs.quotas.overrides = value
	limits, names, _ := quota.ParseOverrides(config.SplitList(value)) // it was validated when it was set
	cs.server.LimitAddresses(limits, names)
}
