package plan

import (
	"fmt"
	"math"
	"time"

	"github.com/dustin/go-humanize"
)

// workload is what a cluster has to carry, and what one broker can do. Sizes are in bytes, and speeds in bytes per second.
type workload struct {
	recordsPerDay, recordSize, peak float64
	retention                       time.Duration
	localRetention                  time.Duration // 0 without tiered storage
	replicas, groups                int
	brokerSpeed, consumerSpeed      float64
	disk, network                   float64
}

// headroom is the share of a broker's speed, disk and network that the plan uses. The rest is for catching up and for growth.
const headroom = 0.7

// sizing is the result of a plan.
type sizing struct {
	Partitions       int    `json:"partitions"`
	Brokers          int    `json:"brokers"`
	DiskPerBroker    int64  `json:"disk_bytes_per_broker"`
	RemoteBytes      int64  `json:"remote_bytes,omitempty"` // in tiered storage
	NetworkPerBroker int64  `json:"network_bytes_per_second_per_broker"`
	Steps            []step `json:"steps"`
}

// step is one line of the arithmetic.
type step struct {
	Name       string `json:"name"`
	Result     string `json:"result"`
	Arithmetic string `json:"arithmetic"`
}

func (s *sizing) explain(name, result, format string, args ...any) {
	s.Steps = append(s.Steps, step{name, result, fmt.Sprintf(format, args...)})
}

// size returns the smallest cluster that carries the peak with one broker down.
func (w *workload) size() (s sizing) {
	replicas := float64(w.replicas)
	average := w.recordsPerDay * w.recordSize / 86400
	s.explain("average", speed(average), "%s records x %s / 86,400 s", humanize.Commaf(w.recordsPerDay), bytes(w.recordSize))
	peak := average * w.peak
	s.explain("peak", speed(peak), "%s x %g", speed(average), w.peak)
	written := peak * replicas
	s.explain("written", speed(written), "%s x %d replicas", speed(peak), w.replicas)
	sent := w.sent(&s, peak)
	stored := w.stored(&s, average)

	need := func(name string, total, capacity float64, format func(float64) string) int {
		n := roundUp(total / (capacity * headroom))
		s.explain("brokers for "+name, fmt.Sprint(n), "%s / (%s x %g)", format(total), format(capacity), headroom)
		return n
	}
	traffic := max(written, sent)
	working := max(need("speed", written, w.brokerSpeed, speed), need("network", traffic, w.network, speed), need("disk", stored, w.disk, bytes))
	spare := min(w.replicas-1, 1) // without a second replica, no other broker can take over
	s.Brokers = max(working+spare, w.replicas)
	s.explain("brokers", fmt.Sprint(s.Brokers), "%d + %d that may be down, and at least one for each replica", working, spare)

	consumers := roundUp(peak / w.consumerSpeed)
	s.Partitions = roundUp(float64(consumers)/float64(s.Brokers)) * s.Brokers
	s.explain("partitions", fmt.Sprint(s.Partitions), "%s / %s for each consumer, rounded up to a multiple of %d", speed(peak), speed(w.consumerSpeed), s.Brokers)
	if w.localRetention > 0 {
		// A segment leaves the disk only when its newest record is old enough, which matters if the local retention is short.
		extra := min(float64(s.Partitions)*segmentBytes, average*(w.retention-w.localRetention).Seconds()) * replicas
		s.explain("stored locally, at most", bytes(stored+extra), "%s + up to one segment of 1 GiB x %d partitions x %d replicas", bytes(stored), s.Partitions, w.replicas)
		stored += extra
	}
	s.DiskPerBroker = int64(stored / float64(s.Brokers) / headroom)
	s.explain("disk per broker", bytes(float64(s.DiskPerBroker)), "%s / %d / %g", bytes(stored), s.Brokers, headroom)
	s.NetworkPerBroker = int64(traffic / float64(s.Brokers-spare) / headroom)
	s.explain("network per broker", speed(float64(s.NetworkPerBroker)), "%s / %d / %g, in each direction", speed(traffic), s.Brokers-spare, headroom)
	return s
}

// segmentBytes is the default of segment.bytes.
const segmentBytes = 1 << 30

// sent returns the bytes per second that all brokers send at the peak.
func (w *workload) sent(s *sizing, peak float64) float64 {
	copies, upload := float64(w.replicas-1)+float64(w.groups), ""
	if w.localRetention > 0 {
		copies, upload = copies+1, " + 1 upload"
	}
	s.explain("sent", speed(peak*copies), "%s x (%d followers + %d groups%s)", speed(peak), w.replicas-1, w.groups, upload)
	return peak * copies
}

// stored returns the bytes on all disks, and sets those in tiered storage.
func (w *workload) stored(s *sizing, average float64) float64 {
	name, onDisk := "stored", w.retention
	if w.localRetention > 0 {
		name, onDisk = "stored locally", w.localRetention
		remote := average * w.retention.Seconds()
		s.RemoteBytes = int64(remote)
		s.explain("stored remotely", bytes(remote), "%s x %s s, without replicas", speed(average), humanize.Commaf(w.retention.Seconds()))
	}
	stored := average * onDisk.Seconds() * float64(w.replicas)
	s.explain(name, bytes(stored), "%s x %s s x %d replicas", speed(average), humanize.Commaf(onDisk.Seconds()), w.replicas)
	return stored
}

// maxCount keeps absurd input from overflowing.
const maxCount = 1e9

func roundUp(n float64) int { return int(min(max(math.Ceil(n), 1), maxCount)) }

func bytes(n float64) string { return humanize.SIWithDigits(n, 1, "B") }
func speed(n float64) string { return bytes(n) + "/s" }
