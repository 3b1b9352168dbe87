package arch

// avroPackages returns the import table entries of Avro and its mapping to Connect's schemas.
func avroPackages() map[string]Package {
	return map[string]Package{
		"internal/schemaformat/avro": {Pure: true, MayImport: []string{"internal/connectjson", "internal/schemaformat", "schema/data"}},
		"internal/schemaformat/avro/avrodata": {MayImport: []string{
			"internal/connectjson", "internal/retype", "internal/toast", "internal/schemaformat", "internal/schemaformat/avro", "schema/data",
		}},
		"connect/convert/avro": {MayImport: []string{
			"connect/convert/internal/registered", "connect/plugin", "internal/schemaclient", "internal/schemaformat/avro/...",
		}},
	}
}
