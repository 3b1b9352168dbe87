package dbcopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/dbcopy"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// requestTimeout bounds a request to a worker, which may query a database before it responds.
const requestTimeout = 90 * time.Second

// brokerVariable has the address of the copy's own broker for its worker, so that a configuration does not change with the port.
const brokerVariable = "WEIR_COPY_BROKER"

func reference(variable string) string { return "${env:" + variable + "}" }

func clientOptions() []kgo.Opt {
	return []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(100 * time.Millisecond), kgo.ProducerLinger(0)}
}

// attach gives a copy the host on which it is running: the worker of --url, or the process that has its directory. It returns that
// directory, or nil with --url. The caller calls detach.
func (c *commands) attach(ctx context.Context, x *dbcopy.Copy) (*directory, error) {
	if c.worker != "" {
		return nil, c.attachWorker(ctx, x)
	}
	d, err := c.findDirectory(x)
	if err != nil || d.file == nil {
		return d, err
	}
	worker := rest.Client{Name: "worker", URL: d.file.Worker, Timeout: 5 * time.Second}
	if cluster, err := clusterOf(ctx, worker); err != nil || cluster != d.file.Cluster {
		return d, nil //nolint:nilerr // the process has exited
	}
	worker.Timeout = requestTimeout
	return d, connectHost(ctx, x, worker, d.file.Broker)
}

func detach(ctx context.Context, x *dbcopy.Copy) {
	if x.Close(ctx); x.Host != nil {
		x.Host.Client.Close()
	}
}

func connectHost(ctx context.Context, x *dbcopy.Copy, worker rest.Client, broker string) error {
	cluster := kafka.Cluster{Brokers: []string{broker}, ClientID: "weir-copy"}
	client, err := cluster.Client(context.WithoutCancel(ctx), clientOptions()...)
	if err == nil {
		x.Host = &dbcopy.Host{Worker: worker, Cluster: cluster, Client: client}
	}
	return err
}

// clusterOf returns the id of a worker's Kafka cluster.
func clusterOf(ctx context.Context, worker rest.Client) (string, error) {
	var about struct {
		Cluster string `json:"kafka_cluster_id"`
	}
	_, err := worker.Call(ctx, http.MethodGet, "/", nil, &about)
	return about.Cluster, err
}

func clusterID(ctx context.Context, client *kgo.Client) (string, error) {
	metadata, err := kadm.NewClient(client).BrokerMetadata(ctx)
	return metadata.Cluster, err
}

func (c *commands) attachWorker(ctx context.Context, x *dbcopy.Copy) error {
	worker := c.APIClient("worker")
	worker.URL, worker.Timeout, worker.Advice = c.worker, requestTimeout, "start one with: weir connect worker"
	theirs, err := clusterOf(ctx, worker)
	if err != nil {
		return err
	}
	cluster, err := c.Cluster()
	if err != nil {
		return err
	}
	client, err := c.Client(ctx, clientOptions()...)
	if err != nil {
		return fmt.Errorf("%w\nwith --url, a copy also needs the worker's brokers in --brokers", err)
	}
	x.Host = &dbcopy.Host{Worker: worker, Cluster: cluster, Client: client}
	if ours, err := clusterID(ctx, client); err != nil {
		return err
	} else if theirs != "" && ours != theirs {
		return fmt.Errorf("%s is not the cluster of the worker; give the worker's brokers with --brokers", strings.Join(cluster.Brokers, ","))
	}
	state, err := x.State(ctx)
	var stored sqldb.Selection
	if state != nil && !state.HasEnded() && json.Unmarshal(state.Selection, &stored) == nil {
		return c.adopt(x, state.Source, state.Target, stored)
	}
	return err
}

// embed runs the copy's own broker and worker while a function uses them. console is the address of a console, or "". Once the copy has
// ended, which the function reports, the directory is removed.
func (c *commands) embed(ctx context.Context, x *dbcopy.Copy, d *directory, console string, use func(context.Context, cli.Services) (ended bool, err error)) error {
	if err := os.MkdirAll(filepath.Join(d.path, brokerName), 0o700); err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" { // as in a worker of its own
		debug.SetGCPercent(200)
	}
	e := cli.Embedding{Dir: filepath.Join(d.path, brokerName), Listen: console, Log: c.log, Properties: map[string]string{
		"config.providers": "env", "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		"config.providers.env.param.allowlist.pattern": sourcePasswordVariable + "|" + targetPasswordVariable + "|" + brokerVariable,
	}}
	ended := false
	err := c.embedder.Run(ctx, e, func(broker string) error {
		return errors.Join(os.Setenv(sourcePasswordVariable, x.Source.Password), os.Setenv(targetPasswordVariable, x.TargetURL.Password),
			os.Setenv(brokerVariable, broker))
	}, func(ctx context.Context, s cli.Services, broker string) error {
		if err := connectHost(ctx, x, rest.Client{Name: "worker", Handler: s.Connect.Handler, Timeout: requestTimeout}, broker); err != nil {
			return err
		}
		cluster, err := clusterID(ctx, x.Host.Client)
		if err != nil {
			return err
		}
		file := d.describe(x)
		if d.file != nil { // a change is stored once the connectors have it
			file = *d.file
		}
		file.Broker, file.Worker, file.Cluster = broker, s.Connect.URL, cluster
		if err := d.save(file); err != nil {
			return err
		}
		ended, err = use(ctx, s)
		return err
	})
	if ended {
		return errors.Join(err, d.remove())
	}
	return err
}

// withConnectors runs a function while the copy's connectors run. If no process has its directory, this one runs them meanwhile. A function
// that finishes the copy also runs if an earlier cutover has deleted them.
func (c *commands) withConnectors(ctx context.Context, x *dbcopy.Copy, d *directory, finishes bool, use func(context.Context) (ended bool, err error)) error {
	started := func(ctx context.Context, _ cli.Services) (bool, error) {
		stored, err := x.Stored(ctx)
		if err != nil {
			return false, err
		}
		if selection, err := x.PastReturn(ctx); err != nil {
			return false, err
		} else if stored.Source != nil && x.Target != nil || finishes && selection != nil {
			return use(ctx)
		} else if x.Host == nil {
			return false, c.notWhole(ctx, x)
		}
		if state, _ := x.State(ctx); state != nil && state.HasEnded() {
			return true, fmt.Errorf("copy %s has already been %s", x.Name, state.State)
		}
		return false, c.notWhole(ctx, x)
	}
	if x.Host != nil || d.file == nil {
		_, err := started(ctx, cli.Services{})
		return err
	}
	c.say("the copy is stopped, so this command runs it meanwhile")
	return c.embed(ctx, x, d, "", started)
}

// notWhole returns the error for a copy without connectors, of which an interrupted command may have left something.
func (c *commands) notWhole(ctx context.Context, x *dbcopy.Copy) error {
	if found, err := x.HasTraces(ctx); found && err == nil {
		return fmt.Errorf("%w\nif it was interrupted while it started or ended, clean up with: %s", c.notStarted(x), c.commandLine(x, "remove"))
	}
	return c.notStarted(x)
}

func (c *commands) notStarted(x *dbcopy.Copy) error {
	return fmt.Errorf("copy %s was not found; if weir copy run had --data, --url or --name, give the same", x.Name)
}
