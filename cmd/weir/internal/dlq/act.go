package dlq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

type editFlags struct {
	key, value, file string
	set, remove      []string
}

func edit(d *letters) *cobra.Command {
	var f editFlags
	cmd := &cobra.Command{
		Use: "edit LETTER", Short: "Mend the record of a dead letter: its value, key or headers", Args: exactly(1, "the name of a letter"),
		Long:    "Writes a letter anew with another record, and prints its name. The letter that was there stays\nin its topic as it came, out of the way.",
		Example: "  weir dlq edit dlq.billing/0/17 --value '{\"price\": 4.50}'\n  weir dlq edit dlq.billing/0/17 --value-file order.json --header currency=EUR",
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := oneOf(cmd, "value", "value-file"); err != nil {
				return err
			}
			change := map[string]any{}
			if cmd.Flags().Changed("key") {
				change["key"] = f.key
			}
			if cmd.Flags().Changed("value") {
				change["value"] = f.value
			}
			if f.file != "" {
				text, err := d.contents(f.file)
				if err != nil {
					return err
				}
				change["value"] = bytesJSON(d.cli.RecordValue(f.file, text))
			}
			where := choice{letters: names}
			if err := d.open(cmd.Context(), where.read()); err != nil {
				return err
			}
			defer d.close()
			if len(f.set)+len(f.remove) > 0 {
				headers, err := d.headers(cmd.Context(), names[0], &f)
				if err != nil {
					return err
				}
				change["headers"] = headers
			}
			if len(change) == 0 {
				return cli.Usagef("nothing to change; see --help")
			}
			var mended struct {
				Letter string `json:"letter"`
			}
			if err := d.ask(cmd.Context(), http.MethodPost, "/api/letters/"+names[0], nil, change, &mended); err != nil {
				return err
			}
			if !d.cli.JSON() {
				d.cli.Say("mended; send it with: %s dlq replay %s\n", os.Args[0], mended.Letter)
			}
			return d.cli.Tell(mended, mended.Letter)
		},
	}
	cmd.Flags().StringVar(&f.key, "key", "", "the new key")
	cmd.Flags().StringVar(&f.value, "value", "", "the new value")
	cmd.Flags().StringVar(&f.file, "value-file", "", "a file with the new value, - for standard input")
	cmd.Flags().StringArrayVar(&f.set, "header", nil, "name=value of a header, in place of those with that name; repeatable")
	cmd.Flags().StringArrayVar(&f.remove, "remove-header", nil, "name of a header that goes; repeatable")
	return cmd
}

// contents reads a file, or standard input.
func (d *letters) contents(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(d.cli.In)
	}
	return os.ReadFile(filepath.Clean(file))
}

// bytesJSON is how the API takes bytes.
func bytesJSON(b []byte) any {
	if utf8.Valid(b) {
		return string(b)
	}
	return map[string][]byte{"base64": b}
}

// headers returns the headers of a letter's record with some changes.
func (d *letters) headers(ctx context.Context, name string, f *editFlags) ([]headerRow, error) {
	var l wholeLetter
	if err := d.ask(ctx, http.MethodGet, "/api/letters/"+name, nil, nil, &l); err != nil {
		return nil, err
	}
	gone := slices.Clone(f.remove)
	var added []headerRow
	for _, pair := range f.set {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, cli.Usagef("--header %s: want name=value", pair)
		}
		text, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		gone, added = append(gone, key), append(added, headerRow{key, text})
	}
	headers := slices.DeleteFunc(l.Headers, func(h headerRow) bool { return slices.Contains(gone, h.Key) })
	return append(headers, added...), nil
}

// target is a topic that a replay sends to.
type target struct {
	Topic   string   `json:"topic"`
	Letters int      `json:"letters"`
	Readers []string `json:"readers"`
	Others  []string `json:"others"`
}

type replayPlan struct {
	Letters     int      `json:"letters"`
	Quarantined int      `json:"quarantined"`
	Targets     []target `json:"targets"`
}

type replayState struct {
	ID       string     `json:"id"`
	State    string     `json:"state"`
	Error    string     `json:"error"`
	Plan     replayPlan `json:"plan"`
	Sent     int        `json:"sent"`
	Late     int        `json:"late"`
	Refused  int        `json:"refused"`
	Refusals []struct {
		Letter string `json:"letter"`
		Error  string `json:"error"`
	} `json:"refusals"`
}

func replay(d *letters) *cobra.Command {
	f := &choice{}
	var toOrigin, accept, dry bool
	var toGroup, toTopic string
	var rate float64
	var limit int
	cmd := &cobra.Command{
		Use: "replay [TOPIC|LETTER...]", Short: "Send the records of dead letters again",
		Long: "Sends records again, each to the group that failed and to nobody else. A replay that is stopped\n" +
			"or killed goes on when it is started again, and no record is sent twice. One that came back too\noften stays in quarantine.",
		Example: "  weir dlq replay dlq.billing --kind 3f2a --dry-run\n  weir dlq replay dlq.billing --kind 3f2a --rate 100\n  weir dlq replay dlq.billing/0/17",
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := oneOf(cmd, "to-origin", "to-group", "to-topic"); err != nil {
				return err
			}
			f.name(names)
			if err := f.some(); err != nil {
				return err
			}
			filter, err := f.filter()
			if err != nil {
				return err
			}
			if err := d.open(cmd.Context(), f.read()); err != nil {
				return err
			}
			defer d.close()
			request := map[string]any{
				"filter": filter, "to_origin": toOrigin, "to_group": toGroup, "to_topic": toTopic, "rate": rate, "limit": limit, "accept": accept, "dry_run": dry,
			}
			if dry {
				return d.plan(cmd.Context(), request)
			}
			return d.replay(cmd.Context(), request)
		},
	}
	f.actFlags(cmd)
	cmd.Flags().BoolVar(&toOrigin, "to-origin", false, "to the topic that each record came from, which all its readers see again")
	cmd.Flags().StringVar(&toGroup, "to-group", "", "to the retry topic of this group")
	cmd.Flags().StringVar(&toTopic, "to-topic", "", "to this topic")
	cmd.Flags().BoolVar(&accept, "yes", false, "go on although other groups see the records again")
	cmd.Flags().Float64Var(&rate, "rate", 0, "how many a second at most")
	cmd.Flags().IntVarP(&limit, "limit", "n", 0, "how many at most")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "say what would be sent, and send nothing")
	return cmd
}

func (d *letters) plan(ctx context.Context, request any) error {
	var p raw[replayPlan]
	if err := d.ask(ctx, http.MethodPost, "/api/replays", nil, request, &p); err != nil {
		return err
	}
	rows := [][]string{}
	for _, t := range p.seen.Targets {
		rows = append(rows, []string{t.Topic, fmt.Sprint(t.Letters), strings.Join(t.Readers, ","), strings.Join(t.Others, ",")})
	}
	if err := d.cli.Print(p.text, []string{"TO", "LETTERS", "READ BY", "OF THESE WITHOUT A FAILURE"}, rows); err != nil {
		return err
	}
	if !d.cli.JSON() {
		d.cli.Say("%s would be sent, %d in quarantine would stay\n", several(p.seen.Letters, "letter", "letters"), p.seen.Quarantined)
	}
	return nil
}

// replay carries a replay out and shows how far it is. An interrupt stops it after the records that
// are on their way.
func (d *letters) replay(ctx context.Context, request any) error {
	var p raw[replayState]
	if err := d.ask(ctx, http.MethodPost, "/api/replays", nil, request, &p); err != nil {
		return err
	}
	path, calm := "/api/replays/"+p.seen.ID, context.WithoutCancel(ctx)
	for told := p.seen.Sent; p.seen.State == "running"; {
		method, query := http.MethodGet, "?wait_ms=1000"
		if ctx.Err() != nil {
			method, query = http.MethodDelete, ""
		}
		if err := d.ask(calm, method, path+query, nil, nil, &p); err != nil {
			return err
		}
		if p.seen.State == "running" && p.seen.Sent != told {
			told = p.seen.Sent
			d.cli.Say("%d of %d sent\n", told, p.seen.Plan.Letters)
		}
	}
	s := &p.seen
	if err := d.cli.Print(p.text, []string{"SENT", "CHANGED BY OTHERS", "REFUSED", "IN QUARANTINE"},
		[][]string{{fmt.Sprint(s.Sent), fmt.Sprint(s.Late), fmt.Sprint(s.Refused), fmt.Sprint(s.Plan.Quarantined)}}); err != nil {
		return err
	}
	for _, r := range s.Refusals {
		d.cli.Say("%s is not taken: %s\n", strconv.Quote(r.Letter), strconv.Quote(r.Error))
	}
	switch {
	case s.State == "stopped":
		return fmt.Errorf("stopped after %d of %d letters; the same command goes on there", s.Sent, s.Plan.Letters)
	case s.State != "done":
		return errors.New(s.Error)
	case s.Refused > 0:
		return fmt.Errorf("%d letters are not taken, and stay as they are", s.Refused)
	}
	return nil
}

func resolve(d *letters) *cobra.Command {
	f := &choice{}
	var reopen, quarantine, dry bool
	cmd := &cobra.Command{
		Use: "resolve [TOPIC|LETTER...]", Short: "Mark dead letters as resolved, without sending them",
		Example: "  weir dlq resolve dlq.billing --kind 3f2a\n  weir dlq resolve dlq.billing/0/17 --reopen",
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := oneOf(cmd, "reopen", "quarantine"); err != nil {
				return err
			}
			state := "resolved"
			if reopen {
				state = "open"
			}
			if quarantine {
				state = "quarantined"
			}
			return d.change(cmd.Context(), f, names, "/api/states", map[string]any{"state": state, "dry_run": dry}, func(raw json.RawMessage) string {
				var done struct {
					Letters int `json:"letters"`
				}
				_ = json.Unmarshal(raw, &done) // it was read once
				return fmt.Sprintf("%s %s", several(done.Letters, "letter is", "letters are"), state)
			})
		},
	}
	f.actFlags(cmd)
	cmd.Flags().BoolVar(&reopen, "reopen", false, "make letters open that were resolved, replayed or in quarantine")
	cmd.Flags().BoolVar(&quarantine, "quarantine", false, "keep letters out of replays until they are reopened")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "say how many letters would change, and change none")
	return cmd
}

func purge(d *letters) *cobra.Command {
	f := &choice{}
	var erase, dry bool
	cmd := &cobra.Command{
		Use: "purge [TOPIC|LETTER...]", Short: "Delete dead letters that are done",
		Long: "Deletes letters that were replayed, resolved or mended, or those of the states that are named.\nKafka deletes only the beginning of a partition, so letters behind an open one are only hidden until\n" +
			"that is done. With --erase the open ones are written anew, and all that is purged is deleted now.",
		Example: "  weir dlq purge dlq.billing\n  weir dlq purge dlq.billing --text jane@example.com --state all --erase",
		RunE: func(cmd *cobra.Command, names []string) error {
			return d.change(cmd.Context(), f, names, "/api/purge", map[string]any{"erase": erase, "dry_run": dry}, func(raw json.RawMessage) string {
				var done struct{ Letters, Deleted, Waiting int }
				_ = json.Unmarshal(raw, &done) // it was read once
				return fmt.Sprintf("%s purged, %d deleted from the disk, %d hidden until those before them are done", several(done.Letters, "letter", "letters"), done.Deleted, done.Waiting)
			})
		},
	}
	f.actFlags(cmd)
	cmd.Flags().BoolVar(&erase, "erase", false, "delete them from the disk now, whatever is before them")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "say how many letters would go, and delete none")
	return cmd
}

// change asks for a change of the chosen letters, and says what it did.
func (d *letters) change(ctx context.Context, f *choice, names []string, path string, request map[string]any, did func(json.RawMessage) string) error {
	f.name(names)
	if err := f.some(); err != nil {
		return err
	}
	filter, err := f.filter()
	if err != nil {
		return err
	}
	request["filter"] = filter
	if err := d.open(ctx, f.read()); err != nil {
		return err
	}
	defer d.close()
	var done json.RawMessage
	if err := d.ask(ctx, http.MethodPost, path, nil, request, &done); err != nil {
		return err
	}
	return d.cli.Tell(done, did(done))
}
