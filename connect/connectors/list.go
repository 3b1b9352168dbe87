// Package connectors lists Weir's built-in connectors, each of which has its own package. The packages mongodb, mysql, redis
// and s3 are not in the list, since each links a large library: a program passes those that it needs in connect.Config.Plugins.
package connectors

import (
	"github.com/weirstream/weir/connect/connectors/datagen"
	"github.com/weirstream/weir/connect/connectors/file"
	"github.com/weirstream/weir/connect/connectors/httpsource"
	"github.com/weirstream/weir/connect/connectors/internal/httpsink"
	"github.com/weirstream/weir/connect/connectors/internal/search"
	"github.com/weirstream/weir/connect/connectors/postgres"
	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// All returns the built-in connectors. If dirs is not empty, the file connectors are restricted to those directories.
func All(environment env.Env, dirs []string) []plugin.Connector {
	return []plugin.Connector{
		file.Source(environment.FS, dirs),
		file.Sink(environment.FS, dirs),
		sql.Source(),
		sql.Sink(),
		postgres.Source(),
		datagen.Source(),
		httpsink.Sink(),
		httpsource.Source(environment),
		search.Sink(),
	}
}
