package mysql

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/history"
	"github.com/weirstream/weir/connect/plugin"
)

// TestReleasedDefinitions reads the definitions of tables that a task of an earlier version stored after a migration, in a source
// partition of their own. They have what the statements said, and later statements are judged by them.
func TestReleasedDefinitions(t *testing.T) {
	if *recordVersion != "" {
		recordDefinitions(t, filepath.Join(releases, *recordVersion, "mysql-definitions.json"))
	}
	files, err := filepath.Glob(filepath.Join(releases, "*", "mysql-definitions.json"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded definitions in %s: %v", releases, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			s := loadRecordedState(t, file)
			if gaps := s.queue.Gaps; len(gaps) != 1 || gaps[0].Table != "shop.customers" || gaps[0].Cause != "column name was renamed to title" {
				t.Errorf("got the gaps %v", gaps)
			}
			if got, want := s.history.Names(), []string{"shop.customers", "shop.orders", "shop.wide"}; !slices.Equal(got, want) {
				t.Fatalf("got the tables %v, want %v", got, want)
			}
			orders := s.history.Tables["shop.orders"]
			state := orders.Columns[len(orders.Columns)-1]
			if !slices.Equal(orders.Key, []string{"id"}) || string(state.Default.Text) != "open" || state.Fill == nil || string(state.Fill.Text) != "new" {
				t.Errorf("got %+v, want the default open, and new for the older rows", orders)
			}
			for statement, wantGap := range map[string]bool{
				"ALTER TABLE orders MODIFY total decimal(12,2)": false,
				"ALTER TABLE orders MODIFY total decimal(12,1)": true,
				"ALTER TABLE orders ADD other int":              false,
				"ALTER TABLE orders ADD note int":               true, // copies still have the dropped column
			} {
				parsed := ddl.Parse(statement, ddl.Session{Database: "shop", Strict: true})
				effects := loadRecordedState(t, file).history.Apply(&parsed, func(_, _ string) bool { return true })
				if gap := len(effects) > 0 && !effects[0].Followed; gap != wantGap {
					t.Errorf("%s: got %v, want a gap: %v", statement, effects, wantGap)
				}
			}
		})
	}
}

// loadRecordedState reads the stored positions as a task does.
func loadRecordedState(t *testing.T, file string) state {
	t.Helper()
	var stored []plugin.Position
	text, err := os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, &stored)); err != nil || len(stored) != 2 {
		t.Fatalf("got %d positions, want 2: %v", len(stored), err)
	}
	config := plugin.NewConfig(Source().Keys, map[string]string{"topic.prefix": "shop"})
	task := plugin.Task{Position: func(partition map[string]any) map[string]any {
		for _, p := range stored {
			if reflect.DeepEqual(p.Partition, partition) && checkOffset(config, p) == nil {
				return withIntegers(p.Offset)
			}
		}
		return nil
	}}
	s, err := parseOffset((&debezium.LargeField{Name: history.OffsetKey}).Offset(task, partition(config)))
	if err != nil || s.history == nil {
		t.Fatalf("the offset has no definitions: %v", err)
	}
	return s
}

// recordDefinitions runs a task on a real server through a migration, and stores the last offset of each source partition.
func recordDefinitions(t *testing.T, file string) {
	db, port, _ := startMariaDB(t)
	execute := func(statements ...string) {
		for _, statement := range statements {
			if _, err := db.ExecContext(t.Context(), statement); err != nil {
				t.Fatal(err)
			}
		}
	}
	var wide []string // hashes cannot be compressed, so the definitions do not stay in the offset
	for i := range 100 {
		wide = append(wide, fmt.Sprintf("c%d INT COMMENT '%x'", i, sha256.Sum256([]byte{byte(i)})))
	}
	execute("CREATE DATABASE shop", "CREATE TABLE shop.wide ("+strings.Join(wide, ", ")+")",
		"CREATE TABLE shop.customers (id INT PRIMARY KEY, name TEXT)", "INSERT INTO shop.customers VALUES (1, 'Ann')",
		"CREATE TABLE shop.orders (id INT PRIMARY KEY, total DECIMAL(8,2), note TEXT)", "INSERT INTO shop.orders VALUES (1, 2.5, '')")
	source, stored := openRecordedTask(t, port), map[string]plugin.Position{}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	readUntil := func(reached func(s state) bool) {
		for done := false; !done; {
			batch, err := source.Read(ctx)
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range batch.Positions {
				stored[fmt.Sprint(p.Partition)] = p
				s, err := parseOffset(p.Offset)
				done = err == nil && reached(s)
			}
		}
	}
	readUntil(func(s state) bool { return s.progress == nil })
	execute("ALTER TABLE shop.orders DROP note, ADD state VARCHAR(10) NOT NULL DEFAULT 'new'", "ALTER TABLE shop.orders ALTER state SET DEFAULT 'open'",
		"ALTER TABLE shop.customers RENAME COLUMN name TO title")
	readUntil(func(s state) bool { return len(s.queue.Gaps) > 0 })

	var positions []plugin.Position
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		positions = append(positions, stored[key])
	}
	text, err := json.MarshalIndent(positions, "", "\t")
	if err := errors.Join(err, os.WriteFile(file, append(text, '\n'), 0o600)); err != nil {
		t.Fatal(err)
	}
}
