package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// weirVersion is the feature (KIP-584) whose level says which metadata the brokers of a Weir cluster may write.
const weirVersion = "weir.version"

func clusterUpgrade(c *cli.CLI) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "upgrade", Short: "Finalize an upgrade once all brokers run the new version", Args: cli.Args(cobra.NoArgs),
		Long: "Raises weir.version and the other features to the highest level that all brokers support. All brokers must be\n" +
			"running. This cannot be undone: afterwards, older versions of Weir cannot run in this cluster.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := c.Client(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			changes, err := upgrade(cmd.Context(), client, dryRun)
			if err != nil {
				return err
			}
			var rows [][]string
			for _, change := range changes {
				rows = append(rows, []string{change.Feature, fmt.Sprint(change.From), fmt.Sprint(change.To)})
			}
			if err := c.Print(changes, []string{"FEATURE", "FROM", "TO"}, rows); err != nil {
				return err
			}
			switch {
			case len(changes) == 0:
				c.Say("nothing to do: every feature is at the highest level that the brokers support\n")
			case dryRun:
				c.Say("nothing was changed; after a run without --dry-run, older versions of Weir cannot run in this cluster\n")
			default:
				c.Say("upgraded: older versions of Weir cannot run in this cluster any more\n")
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	return cmd
}

// featureChange raises one feature. Level 0 is a feature that is not finalized.
type featureChange struct {
	Feature string `json:"feature"`
	From    int16  `json:"from"`
	To      int16  `json:"to"`
}

// features is what the brokers of a cluster say about features.
type features struct {
	supported map[int32]map[string]int16 // the highest levels of each broker that answered
	finalized map[string]int16
	epoch     int64    // of finalized
	down      []string // brokers that did not answer
}

func readFeatures(ctx context.Context, client *kgo.Client, brokers []Broker) *features {
	responses, errs := askAll(ctx, brokers, func(ctx context.Context, node int32) (*kmsg.ApiVersionsResponse, error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "weir", "cli"
		resp, err := req.RequestWith(ctx, client.Broker(int(node)))
		if err != nil {
			return nil, err
		}
		return resp, kerr.ErrorForCode(resp.ErrorCode)
	})
	f := newFeatures()
	for i, b := range brokers {
		if !b.Serves || errs[i] != nil {
			f.down = append(f.down, fmt.Sprint(b.Node))
		} else {
			f.add(b.Node, responses[i])
		}
	}
	return f
}

func newFeatures() *features {
	return &features{supported: map[int32]map[string]int16{}, finalized: map[string]int16{}, epoch: -1}
}

func (f *features) add(node int32, resp *kmsg.ApiVersionsResponse) {
	f.supported[node] = map[string]int16{}
	for _, s := range resp.SupportedFeatures {
		f.supported[node][s.Name] = s.MaxVersion
	}
	if resp.FinalizedFeaturesEpoch <= f.epoch { // this broker lags
		return
	}
	f.epoch, f.finalized = resp.FinalizedFeaturesEpoch, map[string]int16{}
	for _, s := range resp.FinalizedFeatures {
		f.finalized[s.Name] = s.MaxVersionLevel
	}
}

// levels returns the highest level of a feature that all brokers support, and the highest that any does.
func (f *features) levels(name string) (all, some int16) {
	var levels []int16
	for _, supported := range f.supported {
		levels = append(levels, supported[name])
	}
	if len(levels) == 0 {
		return 0, 0
	}
	return slices.Min(levels), slices.Max(levels)
}

// plan returns the features to raise, or why the cluster cannot be upgraded now.
func (f *features) plan() ([]featureChange, error) {
	changes := []featureChange{}
	names := map[string]int16{}
	var old []string
	common, newest := f.levels(weirVersion)
	for _, node := range slices.Sorted(maps.Keys(f.supported)) {
		maps.Copy(names, f.supported[node])
		if f.supported[node][weirVersion] < max(newest, 1) {
			old = append(old, fmt.Sprint(node))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if level, _ := f.levels(name); level > f.finalized[name] {
			changes = append(changes, featureChange{name, f.finalized[name], level})
		}
	}
	var errs []error
	if len(f.down) > 0 {
		errs = append(errs, fmt.Errorf("brokers that are down: %s; start them with the new version, or, for one that is gone for good: "+
			"weir cluster remove NODE", strings.Join(f.down, ", ")))
	}
	if len(old) > 0 && (common == 0 || len(changes) == 0) {
		errs = append(errs, fmt.Errorf("brokers that still run an older version: %s; restart them with the new one", strings.Join(old, ", ")))
	}
	return changes, errors.Join(errs...)
}

// upgrade raises the features of a cluster, or with dryRun only has the cluster validate that.
func upgrade(ctx context.Context, client *kgo.Client, dryRun bool) ([]featureChange, error) {
	var s Status
	if err := s.brokers(ctx, client); err != nil {
		return nil, err
	}
	f := readFeatures(ctx, client, s.Brokers)
	if err := f.checkWeir(ctx, client); err != nil {
		return nil, err
	}
	changes, err := f.plan()
	if err != nil || len(changes) == 0 {
		return changes, err
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly = dryRun
	for _, change := range changes {
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = change.Feature, change.To, 1 // 1 is an upgrade
		req.FeatureUpdates = append(req.FeatureUpdates, u)
	}
	resp, err := req.RequestWith(ctx, client)
	if err == nil {
		err = refusal(resp.ErrorCode, resp.ErrorMessage) // Weir applies all updates or none
	}
	if err != nil {
		return nil, fmt.Errorf("update the features: %w", err)
	}
	return changes, nil
}

// checkWeir refuses a cluster of other brokers. Early versions of Weir do not list weirVersion, and are known by a key.
func (f *features) checkWeir(ctx context.Context, client *kgo.Client) error {
	const key = "weir.durability"
	if _, newest := f.levels(weirVersion); newest > 0 || len(f.supported) == 0 {
		return nil
	}
	known, err := brokerConfigs(ctx, client, slices.Min(slices.Collect(maps.Keys(f.supported))), key)
	if _, ok := known[key]; ok || err != nil {
		return err
	}
	return errors.New("this is not a Weir cluster, and nothing was changed; upgrade Apache Kafka with kafka-features.sh")
}

// upgradeHint hints at an upgrade that only waits to be finalized.
func (s *Status) upgradeHint(f *features) {
	if level, _ := f.levels(weirVersion); len(f.down) == 0 && level > f.finalized[weirVersion] {
		s.hint(fmt.Sprintf("all brokers support %s %d, and the cluster is at %d", weirVersion, level, f.finalized[weirVersion]),
			"once you no longer need to roll back to an older version: weir cluster upgrade")
	}
}
