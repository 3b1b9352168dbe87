package cluster

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// Columns are the heads of Rows.
func Columns() []string {
	return []string{"NODE", "ADDRESS", "STATE", "VOTE", "LEADS", "REPLICAS", "BEHIND", "DISK FREE"}
}

// Rows tell of each broker.
func (s *Status) Rows() (rows [][]string) {
	for _, b := range s.Brokers {
		state, free := "in service", "-"
		switch {
		case b.Unresponsive:
			state = "no answer"
		case !b.Active:
			state = "out of service"
		}
		if b.Total > 0 {
			free = fmt.Sprintf("%d%%", b.Free*100/b.Total)
		}
		rows = append(rows, []string{
			fmt.Sprint(b.Node), b.Address, state, b.QuorumRole, fmt.Sprint(b.Leaders), fmt.Sprint(b.Replicas), fmt.Sprint(b.OutOfSync), free,
		})
	}
	return rows
}

// Text is what follows the table: findings and hints, each with what to do.
func (s *Status) Text() string {
	var text strings.Builder
	for _, f := range s.Findings {
		fmt.Fprintf(&text, "\n%s\n  %s\n", cli.Escape(f.Problem), cli.Escape(f.Advice))
	}
	for _, f := range s.Hints {
		fmt.Fprintf(&text, "\nhint: %s\n  %s\n", cli.Escape(f.Problem), cli.Escape(f.Advice))
	}
	return text.String()
}
