package delay

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/rest"
)

// ask asks a delay service, and reads what it says of a result.
func (d *delays) ask(ctx context.Context, method, path string, body, to any) error {
	client := rest.Client{
		URL: d.url, Timeout: askTimeout, Name: "delay service",
		Advice: "start one with: weir delay run" + d.listen() + ", or name another with --url",
	}
	_, err := client.Call(ctx, method, path, body, to)
	if refused, ok := errors.AsType[*rest.Error](err); ok {
		var instead struct {
			Result string `json:"result"` // what became of the record, if the change came too late
		}
		if json.Unmarshal(refused.Body, &instead) == nil && instead.Result != "" {
			return json.Unmarshal(refused.Body, to)
		}
	}
	return err
}

// listen is the flag with which a service would be where it was looked for.
func (d *delays) listen() string {
	asked, err := url.Parse(d.url)
	if err != nil || asked.Port() == "" || asked.Host == Address {
		return ""
	}
	return " --listen " + asked.Host
}

// askTimeout bounds a question. The service waits for its timelines for less than that.
const askTimeout = 30 * time.Second

func pathOf(id, suffix string) string { return "/delay/messages/" + rest.Segment(id) + suffix }

// named refuses what cannot be the id of a record.
func (d *delays) named(ids ...string) error {
	if slices.Contains(ids, "") {
		return cli.Usagef(`name an id; "" is none`)
	}
	return nil
}

// changed asks for a change of one record, and wants it to happen.
func (d *delays) changed(ctx context.Context, method, path string, body any, want string) error {
	var got struct {
		Result string `json:"result"`
	}
	if err := d.ask(ctx, method, path, body, &got); err != nil {
		return err
	}
	switch got.Result {
	case want:
		return nil
	case "sent":
		return errors.New("it was sent already")
	case "cancelled":
		return errors.New("it is cancelled")
	default:
		return errors.New("no record waits under this id")
	}
}

func (d *delays) change(verb, short, method, suffix, did string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " ID...", Short: short, Args: between(1, 1000),
		Long: short + ". A record has the id that its header delay.id gives it.",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if err := d.named(ids...); err != nil {
				return err
			}
			results := map[string]error{}
			for _, id := range ids {
				results[id] = d.changed(cmd.Context(), method, pathOf(id, suffix), nil, did)
			}
			return d.cli.Report(did, results)
		},
	}
}

func (d *delays) move() *cobra.Command {
	return &cobra.Command{
		Use: "move ID WHEN", Short: "Send a waiting record at another time", Args: between(2, 2),
		Example: "  weir delay move order-7 10m\n  weir delay move order-7 2027-01-02T15:04:05Z",
		RunE: func(cmd *cobra.Command, given []string) error {
			if err := d.named(given[0]); err != nil {
				return err
			}
			to := map[string]int64{}
			if wait, err := time.ParseDuration(given[1]); err == nil {
				to["ms"] = wait.Milliseconds()
			} else if at, err := time.Parse(time.RFC3339, given[1]); err == nil {
				to["until"] = at.UnixMilli()
			} else {
				return cli.Usagef("%s: want a time from now such as 90s or 10m, or one such as 2027-01-02T15:04:05Z", given[1])
			}
			return d.cli.Report("moved", map[string]error{given[0]: d.changed(cmd.Context(), http.MethodPatch, pathOf(given[0], ""), to, "moved")})
		},
	}
}

func (d *delays) turn(verb, short, did string) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: between(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var got struct {
				Result string `json:"result"`
			}
			if err := d.ask(cmd.Context(), http.MethodPost, "/delay/"+verb, nil, &got); err != nil {
				return err
			}
			return d.cli.Print(got, []string{"RESULT"}, [][]string{{did}})
		},
	}
}

// delayed is a record that waits.
type delayed struct {
	ID     string `json:"id,omitempty"`
	Due    int64  `json:"due"`
	Target string `json:"target"`
	Tier   string `json:"tier"`
	Place  string `json:"place"`
	Key    string `json:"key,omitempty"`
	Value  string `json:"value"`
	Bytes  int    `json:"bytes"`
	// Headers are those beside the delay queue's.
	Headers map[string]string `json:"headers,omitempty"`
}

// at is a time as people read it.
func at(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).Format("2006-01-02 15:04:05.000")
}

func (d *delays) printAll(value any, list []delayed) error {
	rows := [][]string{}
	for i := range list {
		m := &list[i]
		text := m.Value
		if runes := []rune(text); len(runes) > 40 {
			text = string(runes[:40]) + "..."
		}
		rows = append(rows, []string{m.ID, at(m.Due), m.Target, m.Key, text})
	}
	return d.cli.Print(value, []string{"ID", "DUE", "TARGET", "KEY", "VALUE"}, rows)
}

func (d *delays) list() *cobra.Command {
	var target, from, to string
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List records that wait, the next ones first", Args: between(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 {
				return cli.Usagef("--limit %d: want at least 1", limit)
			}
			query := url.Values{"limit": {strconv.Itoa(limit)}, "target": {target}}
			for name, text := range map[string]string{"from": from, "to": to} {
				if text == "" {
					continue
				}
				when, err := time.Parse(time.RFC3339, text)
				if err != nil {
					return cli.Usagef("--%s %s: want a time such as 2027-01-02T15:04:05Z", name, text)
				}
				query.Set(name, strconv.FormatInt(when.UnixMilli(), 10))
			}
			var got struct {
				Messages []delayed `json:"messages"`
				Missing  []int     `json:"missing,omitempty"`
			}
			if err := d.ask(cmd.Context(), http.MethodGet, "/delay/messages?"+query.Encode(), nil, &got); err != nil {
				return err
			}
			if len(got.Missing) > 0 {
				d.cli.Say("no service works for the partitions %v at the moment; what waits there is missing\n", got.Missing)
			}
			return d.printAll(got, got.Messages)
		},
	}
	cmd.Flags().StringVar(&target, "target", "", "only those for this topic")
	cmd.Flags().StringVar(&from, "from", "", "only those that are due at this time or later")
	cmd.Flags().StringVar(&to, "to", "", "only those that are due before this time")
	cmd.Flags().IntVarP(&limit, "limit", "n", 20, "how many at most")
	return cmd
}

func (d *delays) show() *cobra.Command {
	return &cobra.Command{
		Use: "show [ID]", Short: "Show what waits in each tier, or one record", Args: between(0, 1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if len(ids) > 0 {
				if err := d.named(ids...); err != nil {
					return err
				}
				var m delayed
				if err := d.ask(cmd.Context(), http.MethodGet, pathOf(ids[0], ""), nil, &m); err != nil {
					return err
				}
				return d.printAll(m, []delayed{m})
			}
			var all struct {
				Paused bool  `json:"paused"`
				Next   int64 `json:"next,omitempty"`
				Tiers  []struct {
					Topic   string `json:"topic"`
					Waiting int64  `json:"waiting"`
					Bytes   int64  `json:"bytes"`
					Held    int64  `json:"held"`
					Delay   int64  `json:"delay.ms"`
					Target  string `json:"target,omitempty"`
				} `json:"tiers"`
				Late struct {
					P50 int64 `json:"p50"`
					P99 int64 `json:"p99"`
				} `json:"late.ms"`
				Missing  []int    `json:"missing,omitempty"`
				Warnings []string `json:"warnings,omitempty"`
			}
			if err := d.ask(cmd.Context(), http.MethodGet, "/delay", nil, &all); err != nil {
				return err
			}
			for _, text := range all.Warnings {
				d.cli.Say("%s\n", text)
			}
			rows := [][]string{}
			for _, t := range all.Tiers {
				rows = append(rows, []string{t.Topic, strconv.FormatInt(t.Waiting, 10), strconv.FormatInt(t.Bytes, 10), t.Target})
			}
			if all.Paused {
				d.cli.Say("paused; go on with: %s delay resume%s\n", os.Args[0], where(d.url))
			}
			if len(all.Missing) > 0 {
				d.cli.Say("no service works for the partitions %v at the moment; what waits there is missing\n", all.Missing)
			}
			return d.cli.Print(all, []string{"TIER", "WAITING", "BYTES", "DEFAULT TARGET"}, rows)
		},
	}
}
