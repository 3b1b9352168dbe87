package arch

// schemaClientPackages returns the import table entries of the schema registry's client.
func schemaClientPackages() map[string]Package {
	return map[string]Package{
		"internal/schemaformat":               {Pure: true},
		"internal/schemaformat/all":           {MayImport: []string{"internal/schemaformat/..."}},
		"connect/convert/internal/registered": {MayImport: []string{"connect/plugin", "internal/schemaclient", "internal/schemaformat", "internal/unavailable"}},
		"internal/schemajson":                 {MayImport: []string{"internal/kafka", "internal/rest", "internal/schemaclient", "internal/schemaformat/..."}},
		"connect/internal/formats":            {MayImport: []string{"connect/plugin", "connect/convert/..."}},
		"internal/schemaclient":               {MayImport: []string{"internal/oauthtoken", "internal/schemaformat", "internal/unavailable"}},
		"internal/oauthtoken":                 {},
		"schema":                              {MayImport: []string{"internal/schemaclient", "internal/unavailable"}},
	}
}

// registryPackages returns the import table entries of the schema registry below its HTTP layer.
func registryPackages() map[string]Package {
	return map[string]Package{
		"registry": {MayImport: []string{
			"registry/internal/...", "internal/kafka", "internal/login", "internal/ops", "internal/schemaformat", "internal/schemaformat/all",
		}},
		"registry/internal/topicstore": {MayImport: []string{"registry/internal/subjects", "internal/kafka", "internal/schemaformat"}},
		"registry/internal/subjects":   {MayImport: []string{"internal/schemaformat"}, Pure: true},
	}
}
