package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/inspect"
)

// probeTimeout bounds each of the two probes of weir health.
const probeTimeout = 5 * time.Second

// Health returns weir health, the health check of the container image.
func Health() *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use: "health", Short: "Check that the broker on this machine is responding", Args: cli.Args(cobra.NoArgs),
		Long: "Finds the broker from the same variables and file as weir server. Exits with 0 if its first listener for clients\n" +
			"responds, or else if /readyz does. It never uses the advertised address, which a container may be unable to reach.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.changed = cmd.Flags().Changed
			cfg, _, err := f.config(os.Environ())
			if err != nil {
				return err
			}
			node, err := broker.New(cfg)
			if err != nil {
				return err
			}
			admin, set := cfg.Properties[adminKey]
			if !set {
				admin = cfg.DefaultAdmin
			}
			// The server's flags and file may be unknown here, and may have changed the address of either listener.
			err = probeClients(cmd.Context(), dialAddr(node.ClientAddr()))
			if err == nil || admin == "" {
				return err
			}
			if errAdmin := probeReady(cmd.Context(), dialAddr(admin)); errAdmin != nil {
				return errors.Join(err, errAdmin)
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "the broker's properties file")
	return cmd
}

func probeClients(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := inspect.FirstToRespond(ctx, client.SeedBrokers()); err != nil {
		return fmt.Errorf("no broker responds at %s: %w", addr, err)
	}
	return nil
}

func probeReady(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req) // the default transport would obey HTTP_PROXY
	if err != nil {
		return fmt.Errorf("%s: %w", req.URL, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	return nil
}
