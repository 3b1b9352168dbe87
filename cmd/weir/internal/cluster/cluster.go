// Package cluster has the commands that inspect and maintain a cluster of brokers, through Kafka's protocol alone.
package cluster

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// Command returns weir cluster.
func Command(c *cli.CLI) *cobra.Command {
	cmds := []*cobra.Command{clusterStatus(c), clusterReplicate(c), clusterElect(c), clusterRemove(c)}
	c.BrokersFlag(cmds...)
	return cli.Group("cluster", "Look at a cluster of brokers, and tend it", append(cmds, clusterStart(c))...)
}

func clusterStatus(c *cli.CLI) *cobra.Command {
	return &cobra.Command{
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
			if err := c.Print(s, Columns(), s.Rows()); err != nil || c.JSON() {
				return err
			}
			for _, f := range s.Findings {
				if _, err := fmt.Fprintf(c.Out, "\n%s\n  %s\n", cli.Visible(f.What), cli.Visible(f.Do)); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func clusterReplicate(c *cli.CLI) *cobra.Command {
	var replicas int
	cmd := &cobra.Command{
		Use: "replicate [TOPIC...]", Short: "Give topics more replicas, or fewer", Args: cli.Args(cobra.ArbitraryArgs),
		Long: "Puts as many replicas of each partition on brokers in service, and waits until all are in sync.\n" +
			"Without topics it is about all of them, those of the cluster itself too.",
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
			last := -1
			moved, err := Replicate(cmd.Context(), client, topics, replicas, func(left int) {
				if left != last {
					c.Say("partitions on their way: %d\n", left)
				}
				last = left
			})
			if err == nil && !moved {
				c.Say("nothing to move\n")
			}
			return err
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
