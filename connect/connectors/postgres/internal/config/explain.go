package config

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// Explain adds to an error of the server what can be done about it.
func (s *Settings) Explain(err error) error {
	user, text := client.Quote(s.String("database.user")), ""
	if err != nil {
		text = err.Error()
	}
	advice := ""
	switch client.Code(err) {
	case "42501":
		switch {
		case strings.Contains(text, "replication"):
			advice = "ALTER USER " + user + " REPLICATION"
		case strings.Contains(text, "for database"):
			advice = "GRANT CREATE ON DATABASE " + client.Quote(s.String("database.dbname")) + " TO " + user
		case strings.Contains(text, "superuser"):
			advice = "set publication.autocreate.mode=filtered, or let a superuser create the publication"
		case strings.Contains(text, "permission denied for"):
			advice = "weir connect doctor FILE names the statement that grants it"
		}
	case "55000":
		if strings.Contains(text, "wal_level") {
			advice = "ALTER SYSTEM SET wal_level = logical, and restart the server"
		}
	case "53400":
		advice = "all replication slots are in use: drop one, or ALTER SYSTEM SET max_replication_slots to a larger number, and restart the server"
	case "53300":
		advice = "all connections for replication are in use: ALTER SYSTEM SET max_wal_senders to a larger number, and restart the server"
	case "55006":
		advice = "another program follows it: SELECT pid, application_name, client_addr FROM pg_stat_replication tells which. Stop that, or give this connector a slot of its own with slot.name"
	}
	if advice == "" {
		return err
	}
	return fmt.Errorf("%w; %s", err, advice)
}
