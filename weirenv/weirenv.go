// Package weirenv finds a program's cluster in the environment variables that the weir command reads, so that both reach the same brokers
// with the same login.
package weirenv

import (
	"fmt"
	"os"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/env"
)

// Cluster returns the values for the fields Brokers and ClientProperties of a Config.
//
// The properties are those of the file that WEIR_COMMAND_CONFIG names, in the format of Kafka's client.properties. The brokers are those in
// WEIR_BROKERS, separated by commas, or else in the property bootstrap.servers. There are none if neither is set.
func Cluster() (brokers []string, properties map[string]string, err error) {
	if file := os.Getenv(config.EnvCommandConfig); file != "" {
		text, err := env.ReadFile(env.Real().FS, file)
		if err == nil {
			properties, err = textfile.Properties(file, text)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", config.EnvCommandConfig, err)
		}
	}
	if brokers = config.SplitList(os.Getenv(config.EnvBrokers)); len(brokers) == 0 {
		brokers = config.SplitList(properties["bootstrap.servers"])
	}
	return brokers, properties, nil
}
