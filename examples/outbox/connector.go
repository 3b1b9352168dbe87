package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect"
)

const (
	name  = "outbox_example" // names the connector, its replication slot and its publication
	topic = "outbox.event.order"
)

// connectorConfig configures a connector that turns each row of the outbox table into a record.
func connectorConfig(db *pgx.ConnConfig) map[string]string {
	return map[string]string{
		"connector.class":   "io.debezium.connector.postgresql.PostgresConnector",
		"database.hostname": db.Host, "database.port": strconv.Itoa(int(db.Port)), "database.user": db.User, "database.password": db.Password, "database.dbname": db.Database, "database.sslmode": sslmode(db),
		"topic.prefix": name, "slot.name": name, "publication.name": name, "publication.autocreate.mode": "filtered", "table.include.list": name + ".outbox",
		"transforms": "outbox", "transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter", "transforms.outbox.table.fields.additional.placement": "type:header",
		"key.converter":   "org.apache.kafka.connect.storage.StringConverter",
		"value.converter": "org.apache.kafka.connect.storage.StringConverter",
	}
}

// sslmode returns the SSL mode of the program's own connection, so that the connector uses the same.
func sslmode(db *pgx.ConnConfig) string {
	plain := func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil }
	switch {
	case db.TLSConfig == nil && !slices.ContainsFunc(db.Fallbacks, func(f *pgconn.FallbackConfig) bool { return !plain(f) }):
		return "disable"
	case db.TLSConfig == nil || slices.ContainsFunc(db.Fallbacks, plain):
		return "prefer"
	case db.TLSConfig.InsecureSkipVerify:
		return "require"
	}
	return "verify-full"
}

// runWorker runs the connector in an embedded worker until ctx is done.
func runWorker(ctx context.Context, brokers []string, config map[string]string, stderr io.Writer) error {
	w, err := connect.New(connect.Config{ //nolint:contextcheck // it listens until Run ends
		Properties: map[string]string{"bootstrap.servers": strings.Join(brokers, ","), "group.id": name, "listeners": ""},
		Connectors: map[string]map[string]string{name: config},
		Logger:     slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// submitConnector creates or updates the connector on an external worker.
func submitConnector(ctx context.Context, worker string, config map[string]string) error {
	body, err := json.Marshal(config)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, strings.TrimSuffix(worker, "/")+"/connectors/"+name+"/config", bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	respBody, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s rejected the connector: %s", worker, respBody)
	}
	return err
}
