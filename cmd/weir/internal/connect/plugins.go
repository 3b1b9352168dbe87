package connect

import (
	"github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/connect/connectors/mysql"
	"github.com/weirstream/weir/connect/connectors/redis"
	"github.com/weirstream/weir/connect/connectors/s3"
	"github.com/weirstream/weir/connect/plugin"
)

// ExtraConnectors returns the connectors that the binary has and package connect does not link, because each brings a large
// library.
func ExtraConnectors() []plugin.Connector {
	return []plugin.Connector{mongodb.Source(), mongodb.Sink(), mysql.Source(), redis.Sink(), s3.Sink()}
}
