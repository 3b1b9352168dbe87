//go:build examples

package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestFlags(t *testing.T) {
	for args, want := range map[string]string{
		"":                                      "apt-get install postgresql",
		"-dsn x more":                           `"more" is not a flag`,
		"-dsn x -connect http://127.0.0.1:8083": "-brokers",
		"-orders ten":                           "invalid flags",
	} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	if err := run(t.Context(), []string{"-dsn", "postgres://127.0.0.1:x/"}, io.Discard, io.Discard); err == nil || errors.Is(err, errUsage) || !strings.Contains(err.Error(), "-dsn") {
		t.Errorf("invalid DSN: %v", err)
	}
}

// The connector uses the same connection settings as the program.
func TestConnector(t *testing.T) {
	db, err := pgx.ParseConfig("postgres://shop:secret@db.example:5433/sales?sslmode=require")
	if err != nil {
		t.Fatal(err)
	}
	c := connectorConfig(db)
	for key, want := range map[string]string{
		"database.hostname": "db.example", "database.port": "5433", "database.user": "shop", "database.password": "secret", "database.dbname": "sales", "database.sslmode": "require",
	} {
		if c[key] != want {
			t.Errorf("%s=%s, want %s", key, c[key], want)
		}
	}
	for _, mode := range []string{"disable", "prefer", "require", "verify-full"} {
		if db, err = pgx.ParseConfig("postgres://db.example/?sslmode=" + mode); err != nil || sslmode(db) != mode {
			t.Errorf("sslmode=%s became %s, %v", mode, sslmode(db), err)
		}
	}
}
