package arch

// consolePackages returns the import table entries of the console.
func consolePackages() map[string]Package {
	const c = "console/internal/"
	return map[string]Package{
		"console": {MayImport: []string{
			c + "...", "internal/appreport", "internal/kafka", "internal/login", "internal/ops", "internal/rest", "internal/schemajson",
			"internal/topicname", "internal/webui",
		}},
		c + "access": {MayImport: []string{"internal/appreport", "internal/inspect", "internal/kafka", "internal/login", "internal/rest"}},
		c + "proxy":  {MayImport: []string{"internal/kafka", "internal/login", "internal/rest"}},
		c + "stores": {MayImport: []string{c + "access", c + "proxy", "internal/login", "internal/rest", "internal/storequery"}},
		c + "records": {MayImport: []string{
			c + "access", "internal/inspect", "internal/kafka", "internal/login", "internal/recordjson", "internal/rest", "internal/schemajson",
			"internal/unavailable",
		}},
		c + "overview": {MayImport: []string{
			c + "access", c + "proxy", "internal/appreport", "internal/delayformat", "internal/inspect", "internal/kafka", "internal/login",
			"internal/rest", "internal/topicname", "internal/topology", "internal/why",
		}},
	}
}
