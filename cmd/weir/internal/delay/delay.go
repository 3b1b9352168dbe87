// Package delay has the commands of the delay queue. Most ask the REST API of a delay service.
package delay

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/delay/service"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/delaytopics"
	"github.com/weirstream/weir/internal/kafka"
)

// Address is where the delay service has its REST API by default.
const Address = "127.0.0.1:8084"

// standard is the service that commands ask if none is named.
const standard = "http://" + Address

// Command returns weir delay.
func Command(c *cli.CLI) *cobra.Command {
	d := &delays{cli: c}
	ask := []*cobra.Command{
		d.list(), d.show(), d.move(),
		d.change("cancel", "Keep waiting records from being sent", http.MethodDelete, "", "cancelled"),
		d.change("fire", "Send waiting records now", http.MethodPost, "/fire", "fired"),
		d.turn("pause", "Send nothing until it is resumed; records can still be written", "paused"),
		d.turn("resume", "Go on to send records", "resumed"),
	}
	for _, cmd := range ask {
		cmd.Flags().StringVar(&d.url, "url", standard, "REST API of a delay service")
	}
	create, run := d.create(), d.run()
	c.BrokersFlag(create, run)
	topics := cli.Group("topics", "Make the topics in which records wait", create)
	return cli.Group("delay", "Send records later, to the millisecond", append([]*cobra.Command{topics, run}, ask...)...)
}

type delays struct {
	cli *cli.CLI
	url string
}

// between wants so many arguments.
func between(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if len(given) < least || len(given) > most {
			return cli.Usagef("%s: %d arguments do not fit", cmd.Use, len(given))
		}
		return nil
	}
}

func (d *delays) create() *cobra.Command {
	var target string
	var form delaytopics.Form
	cmd := &cobra.Command{
		Use: "create [TIER...]", Short: "Make tiers, or set where their records go",
		Long: "Makes topics in which records wait, such as delay-5min: a record that is written there is sent on\n" +
			"after five minutes. Without names it makes " + strings.Join(tierNames(delayformat.Tiers()), ", ") + ".",
		Example: "  weir delay topics create --target reminders\n  weir delay topics create delay-90s --target reminders",
		RunE: func(cmd *cobra.Command, names []string) error {
			tiers := delayformat.Tiers()
			if len(names) > 0 {
				tiers = nil
			}
			for _, name := range names {
				wait, err := delayformat.ParseTier(name)
				if err != nil {
					return cli.Usagef("%w", err)
				}
				tiers = append(tiers, delayformat.Tier{Topic: name, Delay: wait})
			}
			for i := range tiers {
				tiers[i].Target = target
			}
			if err := d.make(cmd.Context(), tiers, form); err != nil {
				return err
			}
			results := map[string]error{}
			for _, name := range tierNames(tiers) {
				results[name] = nil
			}
			return d.cli.Report("there", results)
		},
	}
	cmd.Flags().StringVar(&target, "target", "delayed", "the topic for records that name none; it is made if it is missing")
	cmd.Flags().Int32VarP(&form.Partitions, "partitions", "p", 4, "number of partitions of topics that are made")
	cmd.Flags().Int16VarP(&form.Replicas, "replication-factor", "r", -1, "replicas of topics that are made; -1 takes the broker's default")
	return cmd
}

// make makes tiers on the brokers.
func (d *delays) make(ctx context.Context, tiers []delayformat.Tier, form delaytopics.Form) error {
	if err := d.cli.Reach(ctx); err != nil {
		return err
	}
	properties, err := d.cli.Properties()
	if err != nil {
		return err
	}
	cluster, err := kafka.FromProperties(properties, os.ReadFile)
	if err != nil {
		return err
	}
	client, err := cluster.Client(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	defer client.Close()
	return delaytopics.Create(ctx, client, tiers, form)
}

func tierNames(tiers []delayformat.Tier) []string {
	names := make([]string, len(tiers))
	for i, t := range tiers {
		names[i] = t.Topic
	}
	return names
}

func (d *delays) run() *cobra.Command {
	var level string
	var config service.Config
	cmd := &cobra.Command{
		Use: "run", Short: "Run a delay service beside any Kafka", Args: between(0, 0),
		Long: "Sends the records that wait in topics such as delay-5min to their targets when they are due. Several services\n" +
			"share the work. If there are no such topics yet, it makes the default ones.",
		Example: "  weir delay run\n  weir delay run -b kafka-1:9092,kafka-2:9092 --command-config client.properties",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if config.Log, err = d.cli.Logger(level); err != nil {
				return err
			}
			if config.Properties, err = d.cli.Properties(); err != nil {
				return err
			}
			s, err := service.New(config)
			if err != nil {
				return err
			}
			return work(cmd.Context(), d.cli, s)
		},
	}
	cmd.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	cmd.Flags().StringVar(&config.Dir, "index", "", "folder for indexes of what waits, which are built anew if they are lost; one in the user's cache directory if it is empty")
	cmd.Flags().StringVar(&config.Listen, "listen", Address, "host:port of the REST API and /metrics, none if it is empty")
	cli.HostsFlag(cmd, &config.Hosts)
	cmd.Flags().IntVar(&config.CatchUp, "catch-up", 0, "records a second of each partition that are sent when they are overdue; 0 has no limit")
	return cmd
}

// Companion makes a service for a broker in the same process. An empty listen turns its REST API off.
func Companion(c *cli.CLI, broker, listen string, hosts []string, log *slog.Logger) (run func(context.Context) error, err error) {
	s, err := service.New(service.Config{Properties: map[string]string{"bootstrap.servers": broker}, Listen: listen, Hosts: hosts, Log: log})
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error { return work(ctx, c, s) }, nil
}

// look says how to see what waits at a service, if that can be seen.
func look(url string) string {
	if url == "" {
		return ""
	}
	url = strings.NewReplacer("//[::]:", "//127.0.0.1:", "//0.0.0.0:", "//127.0.0.1:").Replace(url) // that of all interfaces is none to call
	return "; see them with: " + os.Args[0] + " delay show" + where(url)
}

// where is the flag with which a command asks the service at url.
func where(url string) string {
	if url == standard {
		return ""
	}
	return " --url " + url
}

// work runs a service, and says what to do with it once it works.
func work(ctx context.Context, c *cli.CLI, s *service.Service) error {
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-s.Ready():
			c.Say("records wait in delay-1min, delay-5min and others%s\n", look(s.URL()))
		case <-ended:
		}
	}()
	return s.Run(ctx)
}
