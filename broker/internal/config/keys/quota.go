package keys

import (
	"strings"

	"github.com/weirstream/weir/broker/internal/quota"
	"github.com/weirstream/weir/internal/config"
)

// quotaKeys returns the configs for client quotas and connection rates.
func quotaKeys() []config.Key {
	one := new(int64(1))
	return []config.Key{
		{
			Name: "quota.window.num", Type: config.Int, Default: "11", Min: one,
			Doc: "The number of samples for which a client can save up unused quota.",
		},
		{Name: "quota.window.size.seconds", Type: config.Int, Default: "1", Min: one, Doc: "The length of a sample for client quotas."},
		{
			Name: "controller.quota.window.num", Type: config.Int, Default: "11", Min: one,
			Doc: "The number of samples for which a client can save up unused controller_mutation_rate.",
		},
		{
			Name: "controller.quota.window.size.seconds", Type: config.Int, Default: "1", Min: one,
			Doc: "The length of a sample for controller_mutation_rate.",
		},
		{
			Name: ConnectionRate, Type: config.Int, Default: "2147483647", Min: new(int64(0)), Dynamic: true, PerListener: true,
			Doc: "The maximum number of new connections per second; further ones wait. A listener's own value applies in addition.",
		},
		{
			Name: "max.connections.per.ip.overrides", Type: config.String, Dynamic: true,
			Validate: func(value string) string {
				_, _, problem := quota.ParseOverrides(config.SplitList(value))
				return problem
			},
			Doc: "Comma-separated host:count pairs that replace max.connections.per.ip for those IP addresses or host names.",
		},
		{
			Name: "client.quota.callback.class", Type: config.Class, NoDefault: true, Validate: refuseQuotaCallback,
			Doc: "Must not be set: Weir cannot load Java classes.",
		},
	}
}

// ConnectionRate is the name of the config that limits new connections.
const ConnectionRate = "max.connection.creation.rate"

func refuseQuotaCallback(class string) string {
	if strings.TrimSpace(class) == "" {
		return ""
	}
	return "Weir cannot load Java classes; remove this key and define quotas with weir quota set"
}
