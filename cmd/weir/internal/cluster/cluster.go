// Package cluster has the commands that inspect and maintain a cluster of brokers, through Kafka's protocol alone.
package cluster

import (
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// Command returns weir cluster.
func Command(c *cli.CLI) *cobra.Command {
	cmds := []*cobra.Command{clusterStatus(c), clusterReplicate(c), clusterElect(c), clusterRemove(c), clusterUpgrade(c)}
	c.BrokersFlag(cmds...)
	return cli.Group("cluster", "Look at a cluster of brokers, and tend it", append(cmds, clusterStart(c))...)
}

func clusterStatus(c *cli.CLI) *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use: "status", Short: "Show the brokers, what is wrong, and what to do about it", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := c.Client(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			s, err := Look(cmd.Context(), client)
			if err != nil {
				return err
			}
			err = c.Print(s, Columns(), s.Rows())
			if err == nil && !c.JSON() {
				_, err = io.WriteString(c.Out, s.Text())
			}
			if err != nil || !check {
				return err
			}
			return s.Check()
		},
	}
	cmd.Flags().BoolVar(&check, "check", false,
		"exit with 1 if a broker is down or refuses writes, there is no controller, or a partition is offline or under-replicated")
	return cmd
}

func clusterReplicate(c *cli.CLI) *cobra.Command {
	var replicas int
	cmd := &cobra.Command{
		Use: "replicate [TOPIC...]", Short: "Give topics more replicas, or fewer", Args: cli.Args(cobra.ArbitraryArgs),
		Long: "Puts as many replicas of each partition on brokers in service, and waits until all are in sync.\n" +
			"Without topics it is about all of them, those of the cluster itself too, and the number\n" +
			"becomes the default for new topics, unless default.replication.factor is set.",
		RunE: func(cmd *cobra.Command, names []string) error {
			client, err := c.Client(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			var topics kadm.TopicDetails
			if len(names) > 0 {
				if topics, err = cli.Existing(cmd.Context(), kadm.NewClient(client), names); err != nil {
					return err
				}
			}
			return Replicate(cmd.Context(), client, topics, replicas, c.Say)
		},
	}
	cmd.Flags().IntVarP(&replicas, "replicas", "r", 0, "replicas of each partition; without it 3, or as many as there are brokers")
	return cmd
}

func clusterElect(c *cli.CLI) *cobra.Command {
	var unclean bool
	cmd := &cobra.Command{
		Use: "elect", Short: "Bring partitions back to their preferred leaders", Args: cli.Args(cobra.NoArgs),
		Long: "Each partition has a preferred leader, the first of its replicas. Brokers go back to it by themselves after\na while, and this command makes them do it now. With --unclean, partitions that nobody leads get any replica\n" +
			"that is in service, although it may lack records. One with a new disk comes last.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.Admin(cmd, func(adm *kadm.Client) error {
				how := kadm.ElectPreferredReplica
				if unclean {
					how = kadm.ElectLiveReplica
				}
				results, err := adm.ElectLeaders(cmd.Context(), how, nil)
				if err != nil {
					return err
				}
				outcomes := map[string]error{}
				for topic, partitions := range results {
					for p, r := range partitions {
						if !errors.Is(r.Err, kerr.ElectionNotNeeded) {
							outcomes[fmt.Sprintf("%s-%d", topic, p)] = cli.WithMessage(r.Err, r.ErrMessage)
						}
					}
				}
				if len(outcomes) == 0 {
					c.Say("every partition has its leader\n")
					return nil
				}
				return c.Report("elected", outcomes)
			})
		},
	}
	cmd.Flags().BoolVar(&unclean, "unclean", false, "rather lose records than wait for the brokers that have them")
	return cmd
}

func clusterRemove(c *cli.CLI) *cobra.Command {
	return &cobra.Command{
		Use: "remove NODE...", Short: "Forget brokers that are gone for good", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Takes the vote and the registration of a broker that does not come back. Give its replicas to others with:\nweir cluster replicate",
		RunE: func(cmd *cobra.Command, nodes []string) error {
			client, err := c.Client(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			results := map[string]error{}
			for _, node := range nodes {
				id, err := strconv.ParseInt(node, 10, 32)
				if err != nil {
					return cli.Usagef("remove %s: want the number of a node", node)
				}
				results["node "+node] = Remove(cmd.Context(), client, int32(id))
			}
			return c.Report("removed", results)
		},
	}
}
