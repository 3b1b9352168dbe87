package mirrorstate

import (
	"maps"
	"slices"
	"time"
)

// Status is what the runner of a mirror reports every few seconds.
type Status struct {
	Runner  string    `json:"runner"` // its host and process id; empty after it has stopped
	Updated time.Time `json:"updated"`
	State   State     `json:"state,omitempty"`  // in which the runner has the mirror
	Errors  []string  `json:"errors,omitempty"` // of the whole mirror, such as an unreachable source; they are retried

	Groups       int       `json:"groups"`                 // how many have offsets that follow
	GroupsSynced time.Time `json:"groups_synced,omitzero"` // when the offsets that the target has were read from the source
	// LocalGroups are left alone, because they are active on the target, or have gone further there than on the source.
	LocalGroups []string `json:"local_groups,omitempty"`
	// StoresMembers is missing if a version that does not store [Members] has handled the offsets last.
	StoresMembers bool `json:"stores_members,omitempty"`

	Point        time.Time `json:"point,omitzero"`          // the time of the point at which a failover would end
	PointProblem string    `json:"point_problem,omitempty"` // why there is none, or no newer one
}

// LacksMembers reports whether the stored [Members] of the groups may be missing or outdated.
func (s Status) LacksMembers() bool {
	return !s.StoresMembers && (!s.GroupsSynced.IsZero() || len(s.LocalGroups) > 0)
}

// TopicStatus is the progress of one topic.
type TopicStatus struct {
	Name     string    `json:"name"`
	ID       string    `json:"id,omitempty"` // on the target
	Updated  time.Time `json:"updated"`
	Promoted bool      `json:"promoted,omitempty"`
	Excluded bool      `json:"excluded,omitempty"` // it is no longer selected, and stays read-only
	// Point is set if a failover has ended the topic at a point. Aside then names the topic with its later records, if it had any.
	Point time.Time `json:"point,omitzero"`
	Aside string    `json:"aside,omitempty"`
	// Problem is the reason why the topic is not copied, or its configs do not follow, and what to do about it.
	Problem        string            `json:"problem,omitempty"`
	SkippedConfigs []string          `json:"skipped_configs,omitempty"` // overrides of the source that do not apply to the target
	Partitions     []PartitionStatus `json:"partitions,omitempty"`      // by number
}

// PartitionStatus is the progress of one partition.
type PartitionStatus struct {
	Copied    int64 `json:"copied"`     // the end offset on the target
	SourceEnd int64 `json:"source_end"` // the last known high watermark of the source
	// Grown is when a runner first reported the current value of Copied.
	Grown time.Time `json:"grown,omitzero"`
	// Synced is the latest time at which the source had nothing that the target lacks now. Until the copy has caught up once, it is
	// the time at which the copy began.
	Synced time.Time `json:"synced,omitzero"`
	// SyncedOffset is the high watermark of the source at that time, or -1 if the copy has never caught up.
	SyncedOffset int64  `json:"synced_offset"`
	Skipped      int64  `json:"skipped,omitempty"`   // offsets that the source deleted first; see Mirror.SkipDeleted
	SetAside     int64  `json:"set_aside,omitempty"` // offsets from Copied on that were later than the point of a failover
	Error        string `json:"error,omitempty"`     // a failure that is retried
	Stopped      string `json:"stopped,omitempty"`   // why the partition cannot go on, and what to do about it
	Diverged     bool   `json:"diverged,omitempty"`  // it has stopped for good, because the source has replaced copied records
	// Unaudited means that it may have passed a purged tombstone, and has yet to compare its keys with the source's.
	Unaudited bool `json:"unaudited,omitempty"`
}

// LagRecords is the number of offsets that have yet to be copied.
func (p PartitionStatus) LagRecords() int64 { return max(0, p.SourceEnd-p.Copied) }

// LagSeconds is the age of the copy at a given time.
func (p PartitionStatus) LagSeconds(now time.Time) float64 {
	if p.Synced.IsZero() {
		return 0
	}
	return max(0, now.Sub(p.Synced).Round(time.Millisecond).Seconds())
}

// runnerTimeout is the age of a status after which its runner counts as gone.
const runnerTimeout = 15 * time.Second

// HasRunner reports whether a process is running the mirror.
func (s Status) HasRunner(now time.Time) bool {
	return s.Runner != "" && now.Sub(s.Updated) < runnerTimeout
}

// Health summarizes a mirror for people.
type Health string

// The values of Health. A paused or promoted mirror has its State instead.
const (
	Healthy   Health = "running"
	NoRunner  Health = "no runner"
	Promoting Health = "promoting" // its promotion has been decided, and has not finished
	Failing   Health = "failing"   // it has an error, a topic with a problem, or a partition that has stopped or is being retried
)

// Description is a mirror as the commands and the console show it.
type Description struct {
	Mirror
	Health     Health             `json:"health"`
	Status     Status             `json:"status"`
	LagRecords int64              `json:"lag_records"` // the sum over all partitions
	LagSeconds float64            `json:"lag_seconds"` // the maximum over all partitions
	Progress   []TopicDescription `json:"progress"`    // by name
}

// TopicDescription is a topic of a Description.
type TopicDescription struct {
	TopicStatus
	LagRecords int64   `json:"lag_records"`
	LagSeconds float64 `json:"lag_seconds"`
	Failing    bool    `json:"failing"`
}

// Describe summarizes an entry at a given time.
func (e Entry) Describe(now time.Time) Description {
	d := Description{Mirror: e.Mirror, Status: e.Status, Health: Healthy, Progress: []TopicDescription{}}
	active, failing := e.Mirror.State == Running && e.Status.HasRunner(now), len(e.Status.Errors) > 0
	for _, name := range slices.Sorted(maps.Keys(e.Topics)) {
		t := describeTopic(e.Topics[name], active, now)
		d.Progress = append(d.Progress, t)
		d.LagRecords, d.LagSeconds, failing = d.LagRecords+t.LagRecords, max(d.LagSeconds, t.LagSeconds), failing || t.Failing
	}
	switch {
	case e.Mirror.State == Promoted && e.Status.State != Promoted:
		d.Health = Promoting
	case e.Mirror.State != Running:
		d.Health = Health(e.Mirror.State)
	case !active:
		d.Health = NoRunner
	case failing:
		d.Health = Failing
	}
	return d
}

// describeTopic gives the lag as of the last report while a runner keeps it current, and as of now otherwise.
func describeTopic(t TopicStatus, active bool, now time.Time) TopicDescription {
	d := TopicDescription{TopicStatus: t}
	if t.Promoted || t.Excluded {
		return d
	}
	if active {
		now = t.Updated
	}
	d.Failing = t.Problem != ""
	for _, p := range t.Partitions {
		d.LagRecords, d.LagSeconds = d.LagRecords+p.LagRecords(), max(d.LagSeconds, p.LagSeconds(now))
		d.Failing = d.Failing || p.Error != "" || p.Stopped != ""
	}
	return d
}
