package cli

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/security/secure"
	"github.com/weirstream/weir/internal/telemetry"
)

// CommandConfigFlag adds --command-config to commands that call an HTTP API and no broker.
func (c *CLI) CommandConfigFlag(cmds ...*cobra.Command) {
	for _, cmd := range cmds {
		cmd.Flags().StringVar(&c.commandConfig, "command-config", "",
			"Kafka client properties file with the trust store and the login for the API; or set "+config.EnvCommandConfig)
	}
	c.clientCommands = append(c.clientCommands, cmds...)
}

// APIClient returns a client that uses the stores and the credential of --command-config. They are read only if a server
// needs them.
func (c *CLI) APIClient(name string) rest.Client {
	source := sync.OnceValues(func() (func(context.Context) (string, error), error) {
		properties, err := c.Properties()
		if err != nil {
			return nil, err
		}
		return kafka.HTTPAuthorization(properties, os.ReadFile)
	})
	return rest.Client{
		Name: name,
		TLS: sync.OnceValues(func() (*tls.Config, error) {
			properties, err := c.Properties()
			if err != nil {
				return nil, err
			}
			return secure.Settings{Values: properties, ReadFile: os.ReadFile}.ClientTLS()
		}),
		Login: func(ctx context.Context) (string, error) {
			header, err := source()
			if header == nil {
				return "", err
			}
			return header(ctx)
		},
	}
}

// LoginFlag adds --login to a command that serves an HTTP API.
func LoginFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "login", false, "require a Kafka user's login for the HTTP API, and apply its ACLs; the same as rest.login=true")
}

// Embedding holds the settings of a service that runs in a broker's process.
type Embedding struct {
	Properties map[string]string // client properties, and those of the HTTP login; shared between services
	Listen     string            // address of the HTTP API; empty for none
	Hosts      []string          // the values of --host
	AppHosts   []string          // the values of --app-host
	ReadOnly   bool              // the value of --console-read-only
	Dir        string            // directory for local files; empty for the service's default
	Log        *slog.Logger
	Services   Services // those that were created earlier
}

// Service is a service that runs in a broker's process. The zero value stands for one that does not run.
type Service struct {
	Run     func(context.Context) error
	Handler http.Handler
	URL     string          // empty if it does not listen
	Ready   <-chan struct{} // nil if the service has no such signal
}

// Services are the services of a broker's process.
type Services struct{ Registry, Connect, DeadLetters, Delay, Console Service }

// Server is a service that signals when it is ready.
type Server interface {
	Run(context.Context) error
	Ready() <-chan struct{}
}

// RunAndAnnounce runs a server until ctx is done, and calls announce once it is ready.
func RunAndAnnounce(ctx context.Context, s Server, announce func()) error {
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	select {
	case <-s.Ready():
		announce()
		return <-done
	case err := <-done:
		return err
	}
}

// ListenForMetrics binds the port of a service that has only metrics and health checks.
func ListenForMetrics(ctx context.Context, e Embedding, samples telemetry.Collector, ready <-chan struct{}) (*ops.Listener, error) {
	certificate, err := ops.ServerTLS(e.Listen, e.Properties, env.Real(), e.Log)
	if err != nil {
		return nil, err
	}
	metrics := telemetry.New()
	metrics.Collect(samples)
	// The outage of a cluster does not fail /healthz, because a restart would not help.
	listener := ops.New(ops.Options{
		Net: env.RealNetwork(), Addr: e.Listen, Key: "--listen", Metrics: metrics.Handler(), Ready: ready, Failed: func() error { return nil },
		TLS: certificate, Log: e.Log,
	})
	return listener, listener.Listen(ctx)
}
