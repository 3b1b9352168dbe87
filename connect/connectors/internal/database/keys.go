package database

import (
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// Keys returns the config keys that the source and the sink share.
func Keys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "connection.url", Required: true, Importance: plugin.High, Group: "Database",
			Doc: "JDBC URL: jdbc:postgresql://host:5432/db, jdbc:mysql://host:3306/db, jdbc:mariadb://..., jdbc:sqlite:/path/to/file.",
		},
		{
			Name: "connection.user", Aliases: []string{"connection.username"}, Importance: plugin.High, Group: "Database",
			Doc: "Database user.",
		},
		{Name: "connection.password", Type: plugin.Secret, Importance: plugin.High, Group: "Database", Doc: "Database password."},
		{
			Name: "dialect.name", Importance: plugin.Low, Group: "Database",
			Doc: "SQL dialect.", Ignored: "it is detected from connection.url",
		},
		{
			Name: "db.timezone", Aliases: []string{"use.time.zone"}, Default: "UTC", Group: "Database",
			Doc: "Time zone for times that are stored without one.", Refuse: validateZone,
		},
		{
			Name: "quote.sql.identifiers", Aliases: []string{"quote.identifiers", "sql.quote.identifiers"},
			Importance: plugin.Low, Group: "Database",
			Doc: "Whether names are quoted.", Ignored: "names are always quoted",
		},
		{
			Name: "connection.attempts", Type: plugin.Whole, Importance: plugin.Low, Group: "Database",
			Doc: "Number of connection attempts.", Ignored: "tasks retry with exponential backoff",
		},
		{
			Name: "connection.backoff.ms", Type: plugin.Long, Importance: plugin.Low, Group: "Database",
			Doc: "Backoff between connection attempts.", Ignored: "tasks retry with exponential backoff",
		},
		{
			Name: "jdbc.credentials.provider.class", Importance: plugin.Low, Group: "Database", Doc: "Class that provides the credentials.",
			Default: "io.confluent.connect.jdbc.util.DefaultJdbcCredentialsProvider", Ignored: noCredentialsProvider,
		},
		{
			Name: "jdbc.credentials.provider.*", Importance: plugin.Low, Group: "Database", Doc: "A setting of that class.",
			Ignored: noCredentialsProvider,
		},
	}
}

const noCredentialsProvider = "Java classes cannot be loaded; set connection.user and connection.password, which may name a config provider"

// DriverKey is the family of keys that are passed to the driver. It must be a connector's last key, because the first key that
// matches a name decides what it is.
func DriverKey() plugin.Key {
	return plugin.Key{
		Name: "connection.*", Importance: plugin.Low, Group: "Database",
		Doc: "A parameter of the JDBC driver, as in the URL: connection.sslmode=require. docs/connect/jdbc-urls.md lists them.",
	}
}

func validateZone(name string) string {
	if _, err := time.LoadLocation(name); err != nil {
		return "want the name of a time zone, such as UTC or Europe/Vienna"
	}
	return ""
}
