package main

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
)

// advertisedDefaultFits reports whether the container image's advertised listener is valid with the user's settings.
// It is localhost, meant for a single broker whose default port is published. That is wrong for a broker without that
// listener, and in a cluster, where every broker would advertise the same address.
func advertisedDefaultFits(user, defaults map[string]string) bool {
	if user["controller.quorum.bootstrap.servers"] != "" || len(config.SplitList(user["controller.quorum.voters"])) > 1 {
		return false
	}
	listeners, set := user["listeners"]
	anyHost := strings.NewReplacer("//0.0.0.0:", "//:", "//[::]:", "//:")
	return !set || slices.ContainsFunc(config.SplitList(listeners), func(l string) bool {
		return strings.EqualFold(anyHost.Replace(l), anyHost.Replace(defaults["listeners"]))
	})
}

// checkImageData refuses to start on an empty directory while the image's default directory holds data. Earlier images
// overrode KAFKA_LOG_DIRS and the file, so a user who sets those may still have records in the default directory.
func checkImageData(image, dir string) (warnings []string, err error) {
	if image == "" || !holdsData(image) || sameDir(image, dir) {
		return nil, nil
	}
	if holdsData(dir) {
		return []string{fmt.Sprintf("%s holds another data directory, which is not served: log.dirs is %s", image, dir)}, nil
	}
	return nil, fmt.Errorf("log.dirs=%[2]s holds no data, but %[1]s does, and the broker would start without its topics; "+
		"to keep them set WEIR_LOG_DIRS=%[1]s and omit --data; to start empty, run without the volume at %[1]s", image, dir)
}

// holdsData reports whether a broker has run in dir. A directory with only meta.properties has merely been formatted.
func holdsData(dir string) bool {
	entries, _ := os.ReadDir(dir) // an unreadable directory cannot be served either
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "meta.properties" }) &&
		slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() && e.Name() != "lost+found" })
}

func sameDir(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
