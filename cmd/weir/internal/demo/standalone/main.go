// Command standalone runs the demo against services that are already running, for the tests of the console. Its argument is a
// demo.Config in JSON, in which Connect is the worker's URL.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/weirstream/weir/cmd/weir/internal/demo"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: standalone CONFIG")
	}
	var c struct {
		demo.Config
		Connect string
	}
	if err := json.Unmarshal([]byte(args[0]), &c); err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	c.Config.Connect, c.Log = rest.Client{URL: c.Connect}, slog.New(slog.DiscardHandler)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	d := demo.New(c.Config)
	go func() {
		<-d.Ready()
		fmt.Fprintln(os.Stderr, "the demo is ready")
	}()
	return d.Run(ctx)
}
