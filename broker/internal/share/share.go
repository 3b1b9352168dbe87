// Package share assembles the components with which a broker serves share groups (KIP-932), other than the coordinators.
package share

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/broker/internal/config/groupconfig"
	"github.com/weirstream/weir/broker/internal/group/settings"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/share/client"
	"github.com/weirstream/weir/broker/internal/share/delivery"
	"github.com/weirstream/weir/internal/telemetry"
)

// Options configures a Service. All fields are required, except Client.Go.
type Options struct {
	Client      client.Options
	Logger      *slog.Logger
	Telemetry   *telemetry.Registry
	MaxSessions int
	Settings    func(image *metadata.Image, groupID string) settings.Group
	// DeadLetterPolicy returns the required prefix of dead-letter topics, and whether missing ones are created.
	DeadLetterPolicy func(image *metadata.Image) (prefix string, autoCreate bool)
	CreateTopic      func(ctx context.Context, name string, configs map[string]string) error
}

// Service holds the components.
type Service struct {
	Client   *client.Client
	Delivery *delivery.Manager
	tasks    *taskGroup
}

// New returns a Service. Its background tasks get the values of ctx, and end with Run.
func New(ctx context.Context, o Options) *Service {
	s, c := &Service{tasks: newTaskGroup(ctx)}, o.Client
	c.Go = s.tasks.start
	s.Client = client.New(c)
	s.Delivery = delivery.New(delivery.Options{
		Clock: c.Clock, Logger: o.Logger, Cluster: s.Client, Image: c.Image, Go: c.Go, Meters: s.RegisterMetrics(o.Telemetry),
		MaxSessions: o.MaxSessions, MaxDecompressed: partition.DefaultMaxDecompressed, DeadLetterTopic: o.deadLetterTopic,
		Partition: func(topic metadata.ID, index int32) (delivery.Log, error) { return c.Partition(topic, index) },
		Settings:  func(groupID string) settings.Delivery { return o.Settings(c.Image(), groupID).Delivery },
	})
	return s
}

// Run waits until ctx is done, and then stops the background tasks.
func (s *Service) Run(ctx context.Context) error { return s.tasks.run(ctx) }

// RegisterMetrics declares the metrics of share groups. New calls it.
func (s *Service) RegisterMetrics(r *telemetry.Registry) delivery.Meters {
	r.Gauge("weir_share_sessions", "Share sessions on this broker.", nil, func() float64 {
		sessions, _ := s.Delivery.Counts()
		return float64(sessions)
	})
	r.Gauge("weir_share_partitions", "Share-partitions that this broker has in memory as their leader.", nil, func() float64 {
		_, partitions := s.Delivery.Counts()
		return float64(partitions)
	})
	return delivery.Meters{
		Rejected:         r.Meter("weir_share_rejected_records", "Records that members of share groups rejected.", nil),
		Exhausted:        r.Meter("weir_share_exhausted_records", "Records that reached the delivery limit of a share group.", nil),
		DeadLetters:      r.Meter("weir_share_dead_letters", "Dead letters that were written for share groups.", nil),
		DeadLetterErrors: r.Meter("weir_share_dead_letter_errors", "Failed attempts to write dead letters of share groups.", nil),
		StateErrors:      r.Meter("weir_share_state_errors", "Requests that did not reach a share coordinator despite retries.", nil),
	}
}

// deadLetterTopic returns a topic that accepts the dead letters of share groups, and creates it if that is enabled.
func (o *Options) deadLetterTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	prefix, autoCreate := o.DeadLetterPolicy(o.Client.Image())
	if !strings.HasPrefix(name, prefix) || metadata.IsInternal(name) {
		return nil, fmt.Errorf("topic %s cannot take dead letters; choose a name that starts with %s=%s", name, groupconfig.DeadLetterPrefix, prefix)
	}
	if _, ok := o.Client.Image().Topic(name); !ok && autoCreate {
		if err := o.CreateTopic(ctx, name, map[string]string{groupconfig.DeadLetterEnable: "true"}); err != nil {
			return nil, fmt.Errorf("create topic %s: %w", name, err)
		}
	}
	t, ok := o.Client.Image().Topic(name)
	if !ok {
		return nil, fmt.Errorf("topic %s does not exist; create it with %s=true", name, groupconfig.DeadLetterEnable)
	}
	if !strings.EqualFold(strings.TrimSpace(t.Configs[groupconfig.DeadLetterEnable]), "true") {
		return nil, fmt.Errorf("topic %s does not accept dead letters; set its config %s=true", name, groupconfig.DeadLetterEnable)
	}
	return t, nil
}
