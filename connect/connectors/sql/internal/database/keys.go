package database

import (
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// Keys are those that source and sink share.
func Keys() []plugin.Key {
	return []plugin.Key{
		{Name: "connection.url", Required: true, Importance: plugin.High, Group: "Database", Doc: "Where the database is: jdbc:postgresql://host:5432/db, jdbc:mysql://host:3306/db, jdbc:mariadb://..., jdbc:sqlite:/path/to/file."},
		{Name: "connection.user", Aliases: []string{"connection.username"}, Importance: plugin.High, Group: "Database", Doc: "User of the database."},
		{Name: "connection.password", Type: plugin.Secret, Importance: plugin.High, Group: "Database", Doc: "Password of the user."},
		{Name: "dialect.name", Importance: plugin.Low, Group: "Database", Doc: "Kind of the database.", Ignored: "connection.url tells it"},
		{Name: "db.timezone", Aliases: []string{"use.time.zone"}, Default: "UTC", Group: "Database", Doc: "Time zone of times that have none.", Refuse: refuseZone},
		{Name: "quote.sql.identifiers", Aliases: []string{"quote.identifiers", "sql.quote.identifiers"}, Importance: plugin.Low, Group: "Database", Doc: "Whether names are quoted.", Ignored: "names are always quoted"},
		{Name: "connection.attempts", Type: plugin.Whole, Importance: plugin.Low, Group: "Database", Doc: "How often to try to connect.", Ignored: "a task tries again with growing pauses"},
		{Name: "connection.backoff.ms", Type: plugin.Long, Importance: plugin.Low, Group: "Database", Doc: "Pause between tries to connect.", Ignored: "a task tries again with growing pauses"},
		{
			Name: "jdbc.credentials.provider.class", Importance: plugin.Low, Group: "Database", Doc: "Class that provides the login.",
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
		Doc: "A parameter of the JDBC driver, as in the URL: connection.sslmode=require. docs/jdbc-urls.md lists them.",
	}
}

func refuseZone(name string) string {
	if _, err := time.LoadLocation(name); err != nil {
		return "want the name of a time zone, such as UTC or Europe/Vienna"
	}
	return ""
}
