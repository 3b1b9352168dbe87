package admin

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/config/topicconfig"
	"github.com/weirstream/weir/broker/internal/metadata"
)

// checkTiering validates the configs of tiered storage in a topic's overrides, which replace those in before.
func (d *Deps) checkTiering(img *metadata.Image, before, after map[string]string) error {
	const key = "remote.storage.enable"
	if before[key] == "" && after[key] == "" {
		return nil
	}
	wasTiered := strings.EqualFold(strings.TrimSpace(before[key]), "true")
	v := topicconfig.Values{Keys: d.TopicKeys, Scopes: d.scopes(img, after)}
	switch {
	case wasTiered || !v.Tiered():
	case d.Static["weir.remote.storage.url"] == "":
		return metadata.Refuse(kerr.InvalidConfig, "%s=true needs tiered storage; set weir.remote.storage.url on all brokers, and restart them", key)
	case img.Level() < metadata.LevelTiered:
		return metadata.Refuse(kerr.InvalidConfig, "%s=true needs %s %d; upgrade all brokers, and run weir cluster upgrade",
			key, metadata.WeirVersion, metadata.LevelTiered)
	}
	if err := v.CheckTiering(wasTiered); err != nil {
		return metadata.Refuse(kerr.InvalidConfig, "%s", err)
	}
	return nil
}
