package postgres

import (
	"log/slog"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// logNotices returns a handler that logs the server's notices. Consecutive duplicates are skipped, since a trigger can
// raise the same notice on every heartbeat.
func logNotices(log *slog.Logger) pgconn.NoticeHandler {
	var mu sync.Mutex
	var last string
	return func(_ *pgconn.PgConn, n *pgconn.Notice) {
		mu.Lock()
		defer mu.Unlock()
		if n.Message == last {
			return
		}
		last = n.Message
		write := log.Info
		if n.SeverityUnlocalized == "WARNING" {
			write = log.Warn
		}
		write("notice from the server", slog.String("message", n.Message), slog.String("code", n.Code),
			slog.String("detail", n.Detail), slog.String("hint", n.Hint))
	}
}
