package config

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// Explain adds advice to a server error.
func (s *Settings) Explain(err error) error {
	code := client.Code(err)
	if code == "" {
		return err
	}
	for _, a := range s.advice() {
		if a.code == code && strings.Contains(err.Error(), a.substring) {
			return fmt.Errorf("%w; %s", err, a.text)
		}
	}
	return err
}

// advice is the text to add to errors that have a SQLSTATE and contain a substring.
type advice struct{ code, substring, text string }

func (s *Settings) advice() []advice {
	user, database := client.Quote(s.String("database.user")), client.Quote(s.String("database.dbname"))
	const usePrimary = "set database.hostname to the primary"
	return []advice{
		{"42501", "replication", "ALTER USER " + user + " REPLICATION"},
		{"42501", "WAL sender", "ALTER USER " + user + " REPLICATION"},
		{"42501", "for database", "GRANT CREATE ON DATABASE " + database + " TO " + user},
		{"42501", "superuser", "set publication.autocreate.mode=filtered, or let a superuser create the publication"},
		{"42501", "permission denied for", "weir connect doctor FILE prints the statement that grants the privilege"},
		{"55000", "wal_level", "ALTER SYSTEM SET wal_level = logical, and restart the server; for a standby, its primary too"},
		{"55000", "for logical decoding", "a synchronized slot can be read after a promotion; until then, " + usePrimary},
		{"0A000", "in recovery", "a standby can send changes from PostgreSQL 16 on; " + usePrimary},
		{"0A000", "failover", "set slot.failover=false, or " + usePrimary},
		{"25006", "", "the server is a standby, or is read-only: run the statement on the primary"},
		{"53400", "", "all replication slots are in use: drop one, or ALTER SYSTEM SET max_replication_slots to a larger number, " +
			"and restart the server"},
		{"53300", "max_wal_senders", "all replication connections are in use: ALTER SYSTEM SET max_wal_senders to a larger number, " +
			"and restart the server"},
		{"55006", "", "another client is using the slot: SELECT pid, application_name, client_addr FROM pg_stat_replication shows which. " +
			"Stop that client, or give this connector a slot of its own with slot.name"},
	}
}
