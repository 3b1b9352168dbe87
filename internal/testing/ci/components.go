package main

const (
	binary        = "cmd/weir"
	allComponents = "all"

	// registries are the packages that import components only to offer them.
	registries = "cmd/weir cmd/weir/internal/connect connect/connectors"
)

// components returns the package through which the registries import each component. The rest of the binary is an input of
// every suite that starts it. That includes the broker, and any new package until it is listed here.
func components() map[string]string {
	const commands, connectors = "cmd/weir/internal/", "connect/connectors/"
	return map[string]string{
		"broker":     "broker",
		"alerts":     commands + "alerts",
		"backup":     commands + "backup",
		"bench":      commands + "bench",
		"connect":    commands + "connect",
		"console":    commands + "console",
		"copy":       commands + "dbcopy",
		"deadletter": commands + "dlq",
		"delay":      commands + "delay",
		"demo":       commands + "demo",
		"mirror":     commands + "mirror",
		"new":        commands + "newapp",
		"query":      commands + "sql",
		"registry":   commands + "registry",
		"streams":    commands + "streams",
		"http":       connectors + "internal/httpsink",
		"ingest":     connectors + "httpsource",
		"mongodb":    connectors + "mongodb",
		"mysql":      connectors + "mysql",
		"postgres":   connectors + "postgres",
		"redis":      connectors + "redis",
		"s3":         connectors + "s3",
		"search":     connectors + "internal/search",
		"sql":        connectors + "sql",
	}
}
