// Package delay implements the delay queue commands. Most of them call the REST API of a delay service.
package delay

import (
	"context"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/delay/service"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/delaytopics"
)

// Address is the default address of the delay service's REST API.
const Address = "127.0.0.1:8084"

// defaultURL is the default of --url.
const defaultURL = "http://" + Address

// Command returns weir delay.
func Command(c *cli.CLI) *cobra.Command {
	d := &commands{cli: c, api: c.APIClient("delay service")}
	clientCmds := []*cobra.Command{
		d.list(), d.show(), d.move(),
		d.changeCommand("cancel", "Cancel pending records", http.MethodDelete, "", "cancelled"),
		d.changeCommand("fire", "Send pending records now", http.MethodPost, "/fire", "fired"),
		d.stateCommand("pause", "Pause delivery; records can still be written", "paused"),
		d.stateCommand("resume", "Resume delivery", "resumed"),
	}
	for _, cmd := range clientCmds {
		cmd.Flags().StringVar(&d.url, "url", defaultURL, "REST API of a delay service")
	}
	c.CommandConfigFlag(clientCmds...)
	create, run := d.create(), d.run()
	c.BrokersFlag(create, run)
	topics := cli.Group("topics", "Manage the topics that hold delayed records", create)
	return cli.Group("delay", "Deliver records after a delay, with millisecond precision",
		append([]*cobra.Command{topics, run}, clientCmds...)...)
}

type commands struct {
	cli *cli.CLI
	url string
	api rest.Client
}

// argRange checks the number of arguments.
func argRange(minArgs, maxArgs int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if len(given) < minArgs || len(given) > maxArgs {
			return cli.Usagef("%s: wrong number of arguments (%d)", cmd.Use, len(given))
		}
		return nil
	}
}

func (c *commands) create() *cobra.Command {
	var target string
	var form delaytopics.Options
	cmd := &cobra.Command{
		Use: "create [TIER...]", Short: "Create tiers, or set their default target",
		Long: "Creates tier topics such as delay-5min: a record that is written there is forwarded\n" +
			"after five minutes. Without names it creates " + strings.Join(tierNames(delayformat.Tiers()), ", ") + ".",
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
			if err := c.createTiers(cmd.Context(), tiers, form); err != nil {
				return err
			}
			results := map[string]error{}
			for _, name := range tierNames(tiers) {
				results[name] = nil
			}
			return c.cli.Report("present", results)
		},
	}
	cmd.Flags().StringVar(&target, "target", "delayed", "default target topic of the tiers; created if it does not exist")
	cmd.Flags().Int32VarP(&form.Partitions, "partitions", "p", 4, "number of partitions for new topics")
	cmd.Flags().Int16VarP(&form.Replicas, "replication-factor", "r", -1, "replication factor for new topics; -1 uses the broker's default")
	return cmd
}

// createTiers creates the tier topics.
func (c *commands) createTiers(ctx context.Context, tiers []delayformat.Tier, form delaytopics.Options) error {
	if err := c.cli.Ping(ctx); err != nil {
		return err
	}
	properties, err := c.cli.Properties()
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

func (c *commands) run() *cobra.Command {
	var level string
	var config service.Config
	var needLogin bool
	cmd := &cobra.Command{
		Use: "run", Short: "Run a delay service for any Kafka cluster", Args: argRange(0, 0),
		Long: "Sends the records in tier topics such as delay-5min to their targets when they are due. Several services\n" +
			"share the work. If there are no such topics yet, it creates the default ones.",
		Example: "  weir delay run\n  weir delay run -b kafka-1:9092,kafka-2:9092 --command-config client.properties",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if config.Logger, err = c.cli.Logger(level); err != nil {
				return err
			}
			if config.Properties, err = c.cli.Properties(); err != nil {
				return err
			}
			if needLogin {
				config.Properties[login.Key] = "true"
			}
			s, err := service.New(config)
			if err != nil {
				return err
			}
			return runService(cmd.Context(), c.cli, s)
		},
	}
	cmd.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	cmd.Flags().StringVar(&config.Dir, "index", "",
		"directory for the indexes of pending records, which are rebuilt if lost (default: in the user's cache directory)")
	cmd.Flags().StringVar(&config.Listen, "listen", Address, "host:port or https://host:port of the REST API and /metrics; empty disables them")
	cli.HostsFlag(cmd, &config.Hosts)
	cli.LoginFlag(cmd, &needLogin)
	cmd.Flags().IntVar(&config.CatchUp, "catch-up", 0, "maximum overdue records to send per second and partition; 0 means no limit")
	return cmd
}

// Embedded creates a service that runs in a broker's process. An empty listen disables its REST API.
func Embedded(c *cli.CLI, e cli.Embedding) (cli.Service, error) {
	s, err := service.New(service.Config{Properties: e.Properties, Dir: e.Dir, Listen: e.Listen, Hosts: e.Hosts, Logger: e.Log})
	if err != nil {
		return cli.Service{}, err
	}
	return cli.Service{
		Run: func(ctx context.Context) error { return runService(ctx, c, s) }, Handler: s.Handler(), URL: s.URL(), Ready: s.Ready(),
	}, nil
}

// ShowHint returns advice on how to see the pending records of the service at url, or "" if it has no REST API.
func ShowHint(url string) string {
	if url == "" {
		return ""
	}
	url = strings.NewReplacer("//[::]:", "//127.0.0.1:", "//0.0.0.0:", "//127.0.0.1:").Replace(url) // a wildcard address cannot be dialed
	return "; see pending records with: " + os.Args[0] + " delay show" + urlFlag(url)
}

// urlFlag returns the --url flag for the service at url, or "" for the default.
func urlFlag(url string) string {
	if url == defaultURL {
		return ""
	}
	return " --url " + url
}

// runService runs a service, and prints a usage hint once it is ready.
func runService(ctx context.Context, c *cli.CLI, s *service.Service) error {
	return cli.RunAndAnnounce(ctx, s, func() {
		c.Noticef("the delay service is ready: write to delay-1min, delay-5min or another tier%s\n", ShowHint(s.URL()))
	})
}
