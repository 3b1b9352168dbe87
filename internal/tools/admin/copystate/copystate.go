// Package copystate publishes the status of the database copies that run on a cluster, for the console and for weir copy.
package copystate

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/admin/statustopic"
)

// Topic has several records for each copy, because different processes write them. Their keys are NAME/status, NAME/verification,
// NAME/end and NAME/aside/TABLE.
const Topic = "__copy.status"

// The states of a copy.
const (
	Copying   = "copying" // a snapshot is running
	Following = "following"
	Failing   = "failing" // a connector has failed, and is retried
	Paused    = "paused"
	Stopped   = "stopped" // weir copy run is not running; the connectors of a Connect cluster may be
	Finished  = "finished"
	Removed   = "removed"
)

// Status is what weir copy run reports when something changes, and at least every ReportInterval.
type Status struct {
	Source    string          `json:"source"` // without the login
	Target    string          `json:"target"`
	Selection json.RawMessage `json:"selection,omitempty"`
	State     string          `json:"state"`
	Updated   time.Time       `json:"updated"`
	Location  *Location       `json:"location,omitempty"` // nil in the reports of earlier releases

	Connectors []string `json:"connectors"`
	Tables     int      `json:"tables"`
	Copied     int      `json:"copied_tables"` // whose snapshot has been written
	LagSeconds float64  `json:"lag_seconds"`   // the target has all changes that are older
	LagRecords int64    `json:"lag_records"`   // in the topics

	Slot          string    `json:"slot,omitempty"`
	RetainedBytes int64     `json:"retained_bytes,omitempty"` // of WAL, for the slot
	Aside         []Aside   `json:"set_aside,omitempty"`      // they are published one by one
	Problems      []Problem `json:"problems,omitempty"`
	Warnings      []string  `json:"warnings,omitempty"` // limits of the source that have no remedy
}

// Location is what a command in another terminal needs to find a copy. It has no password, and its paths are absolute.
type Location struct {
	Source string `json:"source"` // with the user
	Target string `json:"target"`
	Name   string `json:"name,omitempty"`   // if the user has chosen it
	Data   string `json:"data,omitempty"`   // the directory of the copy's own broker
	Worker string `json:"worker,omitempty"` // or else the URL of its worker

	SourcePasswordFile string   `json:"source_password_file,omitempty"`
	TargetPasswordFile string   `json:"target_password_file,omitempty"`
	PasswordVariables  []string `json:"password_variables,omitempty"` // for the passwords that are not in files
}

// Problem is something that needs the user.
type Problem struct {
	Text        string `json:"text"`
	Advice      string `json:"advice,omitempty"`
	Table       string `json:"table,omitempty"`
	NeedsRepair bool   `json:"needs_repair,omitempty"` // the copy differs, or may, until weir copy verify --repair has run
}

// Verification summarizes a run of weir copy verify.
type Verification struct {
	Time      time.Time `json:"time"`
	Result    string    `json:"result"` // equal, different or undecided
	Rows      int64     `json:"rows"`
	Different int64     `json:"different_rows"`
	Undecided int64     `json:"undecided_rows"`
	Unequal   []string  `json:"unequal_tables,omitempty"`
}

// Copy is all that is known about a copy.
type Copy struct {
	Name string `json:"name"`
	Status
	Verification *Verification `json:"verification,omitempty"`
}

// ReportInterval is the longest time between two reports.
const ReportInterval = 10 * time.Second

// The parts of a copy that [Publish] takes, with their types.
const (
	StatusPart       = "status"       // Status
	VerificationPart = "verification" // Verification
	EndPart          = "end"          // Finished or Removed
)

// Publish writes a part of a copy, or deletes it if the value is nil. cl must not be idempotent.
func Publish(ctx context.Context, cl *kgo.Client, name, part string, value any) error {
	if s, isStatus := value.(Status); isStatus {
		s.Aside = nil
		value = s
	}
	return statustopic.Publish(ctx, cl, Topic, name+"/"+part, value)
}

// Read returns the copies of a cluster, sorted by name.
func Read(ctx context.Context, c kafka.Cluster, cl *kgo.Client, now time.Time) ([]Copy, error) {
	parts, err := statustopic.Read[json.RawMessage](ctx, c, cl, Topic)
	if err != nil {
		return nil, err
	}
	copies := []Copy{}
	for _, key := range slices.Sorted(maps.Keys(parts)) {
		name, isStatus := strings.CutSuffix(key, "/"+StatusPart)
		x := Copy{Name: name}
		if !isStatus || strings.Contains(name, "/") || json.Unmarshal(parts[key], &x.Status) != nil {
			continue
		}
		_ = json.Unmarshal(parts[name+"/"+VerificationPart], &x.Verification) // there may be none
		if x.Aside = asideOf(parts, name); now.Sub(x.Updated) > 3*ReportInterval {
			x.State = Stopped
		}
		if json.Unmarshal(parts[name+"/"+EndPart], &x.State) == nil {
			x.Slot, x.RetainedBytes, x.Aside, x.Problems, x.Warnings = "", 0, nil, nil, nil
		}
		copies = append(copies, x)
	}
	return copies, nil
}

// HasEnded reports whether the copy was finished or removed.
func (s *Status) HasEnded() bool { return s.State == Finished || s.State == Removed }
