package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// probeTimeout bounds each of the two probes of weir health.
const probeTimeout = 5 * time.Second

// healthCommand returns weir health, the health check of the container image.
func healthCommand() *cobra.Command {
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
			delete(cfg.Properties, "authorizer.class.name") // it may need the listeners of --secure
			node, err := broker.New(cfg)
			if err != nil {
				return err
			}
			admin, set := cfg.Properties[adminKey]
			if !set {
				admin = cfg.DefaultAdmin
			}
			// The server's flags and file may be unknown here, and may have changed the address of either listener.
			return probe(cmd.Context(), dialAddr(node.ClientAddr()), clientsUseTLS(cfg.Properties), admin)
		},
	}
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "the broker's properties file")
	return cmd
}

// clientsUseTLS reports whether the first listener for clients has TLS.
func clientsUseTLS(values map[string]string) bool {
	listeners := slices.DeleteFunc(listenersOf(values), func(l listener) bool { return l.controller })
	return hasClusterKey(values["log.dirs"]) || len(listeners) > 0 && strings.HasSuffix(listeners[0].protocol, "SSL")
}

// probe succeeds if either listener responds. With TLS the admin listener is asked first: the other one may require a
// client certificate, and would log each failed handshake.
func probe(ctx context.Context, clients string, useTLS bool, admin string) error {
	probes := []func() error{func() error { return probeClients(ctx, clients, useTLS) }}
	if admin != "" {
		probes = append(probes, func() error { return probeReady(ctx, admin) })
	}
	if useTLS {
		slices.Reverse(probes)
	}
	var errs []error
	for _, try := range probes {
		err := try()
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// probeTLS accepts any certificate. A probe sends no secret, and the certificate need not cover a local address.
func probeTLS() *tls.Config { return &tls.Config{InsecureSkipVerify: true} } //nolint:gosec // see above

func probeClients(ctx context.Context, addr string, useTLS bool) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	options := []kgo.Opt{kgo.SeedBrokers(addr)}
	if useTLS {
		options = append(options, kgo.DialTLSConfig(probeTLS()))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	// ApiVersions needs no login, and is answered only once the broker serves clients.
	if _, err := client.SeedBrokers()[0].Request(ctx, kmsg.NewPtrApiVersionsRequest()); err != nil {
		return fmt.Errorf("no broker responds at %s: %w", addr, err)
	}
	return nil
}

func probeReady(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	scheme, hostPort, ok := strings.Cut(addr, "://")
	if !ok {
		scheme, hostPort = "http", addr
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+dialAddr(hostPort)+"/readyz", nil)
	if err != nil {
		return err
	}
	// The default transport would obey HTTP_PROXY.
	resp, err := (&http.Transport{DisableKeepAlives: true, TLSClientConfig: probeTLS()}).RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s: %w", req.URL, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	return nil
}
