package arch

// registryAPIPackages returns the import table entries of the schema registry's API and commands.
func registryAPIPackages() map[string]Package {
	const c, subjects = "cmd/weir/internal/", "registry/internal/subjects"
	return map[string]Package{
		"registry/internal/rest": {MayImport: []string{"internal/login", "internal/rest", "internal/schemaformat", subjects}},
		"registry/registrytest":  {MayImport: []string{"internal/schemaformat/all", "registry/internal/rest", subjects, "schema"}},
		c + "registry":           {MayImport: []string{c + "cli", "internal/login", "registry"}},
		c + "schema":             {MayImport: []string{c + "cli", "internal/rest", "internal/schemaclient", "internal/schemaformat", "internal/schemaformat/all"}},
	}
}
