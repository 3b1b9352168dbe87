package topicconfig

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/partition"
)

// The special values of local.retention.* and remote.copy.lag.*.
const (
	sameAsTotal = -2
	sameAsLocal = -1
)

// Tiered reports whether the topic has remote.storage.enable.
func (v Values) Tiered() bool { return v.is("remote.storage.enable", "true") }

// localRetention returns the effective local.retention.ms or local.retention.bytes, for the unit ms or bytes. It is negative for
// no limit. The brokers' defaults may change after a topic was validated, so it may not rely on the rules.
func (v Values) localRetention(unit string) int64 {
	local, total := v.int("local.retention."+unit), v.int("retention."+unit)
	if local == sameAsTotal || total >= 0 && (local < 0 || local > total) {
		return total
	}
	return local
}

func (v Values) copyLag(unit string) int64 {
	if lag := v.int("remote.copy.lag." + unit); lag != sameAsLocal {
		return lag
	}
	return v.localRetention(unit)
}

// applyTiering makes the configuration of a log that of its local part. It is never compacted, whatever the brokers' default becomes.
func (v Values) applyTiering(c *commitlog.Config) {
	if v.Tiered() {
		c.Tiered, c.Compact, c.Delete = true, false, true
		c.RetentionMs, c.RetentionBytes = v.localRetention("ms"), v.localRetention("bytes")
	}
}

func (v Values) remote() partition.RemoteConfig {
	c := partition.RemoteConfig{
		Enabled: v.Tiered(), CopyDisabled: v.is("remote.log.copy.disable", "true"), DeleteOnDisable: v.is("remote.log.delete.on.disable", "true"),
		RetentionMs: v.int("retention.ms"), RetentionBytes: v.int("retention.bytes"), LagMs: v.copyLag("ms"), LagBytes: v.copyLag("bytes"),
	}
	if !v.hasCleanupPolicy("delete") {
		c.RetentionMs, c.RetentionBytes = -1, -1
	}
	return c
}

// CheckTiering applies Kafka's rules to the configs of tiered storage. wasTiered is about the configs that these replace.
func (v Values) CheckTiering(wasTiered bool) error {
	switch {
	case !v.Tiered() && wasTiered && !v.is("remote.log.delete.on.disable", "true"):
		return errors.New("turning remote.storage.enable off deletes the remote log; confirm that with remote.log.delete.on.disable=true, " +
			"or keep the remote log and stop the uploads with remote.storage.enable=true and remote.log.copy.disable=true")
	case !v.Tiered():
		return nil
	case v.hasCleanupPolicy("compact"):
		return errors.New("a compacted topic cannot have remote.storage.enable=true; it needs cleanup.policy=delete")
	}
	return v.CheckTieringLimits()
}

// CheckTieringLimits compares the local retention with the total one, and with the copy lag.
func (v Values) CheckTieringLimits() error {
	return cmp.Or(v.checkLimits("bytes"), v.checkLimits("ms"))
}

func (v Values) checkLimits(unit string) error {
	local, total, lag := v.int("local.retention."+unit), v.int("retention."+unit), v.int("remote.copy.lag."+unit)
	switch effective := v.localRetention(unit); {
	case local != sameAsTotal && total >= 0 && (local < 0 || local > total):
		return fmt.Errorf("local.retention.%s=%d must not be more than retention.%[1]s=%[3]d", unit, local, total)
	case effective >= 0 && lag > effective:
		return fmt.Errorf("remote.copy.lag.%s=%d must not be more than the local retention, which is %d", unit, lag, effective)
	case local != sameAsTotal && local != total && v.is("remote.log.copy.disable", "true"):
		return fmt.Errorf("with remote.log.copy.disable=true, local.retention.%s must equal retention.%[1]s or be -2, "+
			"because new records are no longer uploaded", unit)
	}
	return nil
}
