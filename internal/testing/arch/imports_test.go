package arch

import (
	"slices"
	"strings"
	"testing"
)

// The ground is what the components stand on: statestore, schema, and all of internal but the tools and the test support.
func isGround(dir string) bool {
	return isIn(dir, "statestore") || isIn(dir, "schema") || isIn(dir, "internal") && !isIn(dir, "internal/tools") && !isIn(dir, "internal/testing")
}

func TestGroundImportsNothingAboveIt(t *testing.T) {
	rules := repositoryRules()
	for dir, imports := range rules.Components {
		for _, imported := range slices.Concat(imports, rules.Base) {
			if isGround(dir) && !isGround(imported) {
				t.Errorf("the rules let %s import %s, which is above the ground", dir, imported)
			}
		}
	}
}

// An example must compile when it is copied into another module. Its own packages go with it.
func TestExamplesImportOnlyPublicPackages(t *testing.T) {
	packages, err := Load("../../../examples")
	if err != nil || len(packages) == 0 {
		t.Fatalf("got %d packages, %v", len(packages), err)
	}
	for _, p := range packages {
		example, _, _ := strings.Cut(p.Path, "/")
		for _, imported := range p.Imports {
			if slices.Contains(strings.Split(imported, "/"), "internal") && !isIn(imported, "examples/"+example) {
				t.Errorf("examples/%s imports %s, which a copy in another module cannot; only its tests may", p.Path, imported)
			}
		}
	}
}

// repositoryRules are the import rules of the repository. In each list, a path stands for itself and all packages below it.
func repositoryRules() Rules {
	list := strings.Fields
	// Every client may use these. The broker may not, since it shares only the protocol with its clients.
	const clients = "internal/kafka internal/redelivery internal/schema internal/httpapi "
	return Rules{
		Maps: list("ARCHITECTURE.md"),
		Base: list("internal/env internal/config internal/jsontext internal/memory internal/objectstore internal/telemetry internal/security/owner internal/security/secure internal/redelivery/dlqheaders"),
		Components: map[string][]string{
			"broker":     list("internal/cluster internal/security/acl internal/httpapi/ops"),
			"streams":    list(clients + "internal/streamsmeta statestore"),
			"connect":    list(clients + "internal/streamsmeta/appreport internal/security/oauthtoken internal/security/provider schema/data"),
			"consumer":   list(clients + "delay"),
			"delay":      list(clients + "statestore"),
			"deadletter": list(clients + "internal/tools/admin/inspect schema/data"),
			"registry":   list(clients + "schema"),
			"console":    list(clients + "internal/cluster internal/tools/admin internal/cut internal/tools/query internal/streamsmeta schema/data"),
			"schema":     list("internal/schema internal/redelivery/unavailable"),
			"logfile":    list("internal/kafka"),
			"statestore": nil,
			"tracing":    list("streams/processor"),
			"weirenv":    nil,

			// The layers within a component that must not reach up into the rest of it.
			"broker/internal/commitlog": list("broker/internal/clocks broker/internal/record internal/cluster/extension"),
			"broker/internal/partition": append(list("internal/cluster/extension"), in("broker/internal/", "clocks commitlog isr machine metadata producer record tiered/remotelog")...),
			"broker/internal/api": append(list("internal/cluster/extension internal/security/acl"), in("broker/internal/",
				"auth commitlog config/groupconfig config/topicconfig coordinator fetchsession group isr machine metadata partition peer quota record share throttle txn wire")...),
			"streams/internal/op":      append(list("streams/processor streams/serde statestore internal/schema/exact internal/schema/schemaformat internal/streamsmeta/grid"), in("streams/internal/", "capability fill host route untyped watermark")...),
			"streams/internal/runtime": append(list("streams/processor statestore internal/redelivery internal/schema/exact internal/schema/schemaformat"), in("streams/internal/", "assign fill graph host route watermark")...),
			"connect/plugin":           list("schema/data connect/convert connect/internal/conditions connect/internal/sinkstate internal/schema/connecttext internal/schema/exact"),
			"connect/connectors":       list("connect/plugin connect/convert connect/internal/conditions connect/internal/httpclient connect/internal/marks connect/internal/sinkstate connect/internal/sourcestate internal/httpapi/ops internal/httpapi/rest internal/kafka internal/parquetfile internal/schema"),

			// The ground imports only the ground: see TestGroundImportsNothingAboveIt.
			"internal/cluster":     nil,
			"internal/config":      nil,
			"internal/cut":         list("internal/cluster/extension internal/logcopy"),
			"internal/env":         nil,
			"internal/httpapi":     list("internal/kafka"),
			"internal/jsontext":    nil,
			"internal/kafka":       list("internal/cluster/extension internal/security/oauthtoken"),
			"internal/logcopy":     list("internal/cluster/extension internal/kafka internal/redelivery/delayformat"),
			"internal/memory":      nil,
			"internal/objectstore": nil,
			"internal/parquetfile": nil,
			"internal/redelivery":  list("internal/kafka"),
			"internal/schema":      list("internal/httpapi/rest internal/kafka internal/redelivery/unavailable internal/security/oauthtoken schema/data"),
			"internal/security":    list("internal/redelivery"),
			"internal/streamsmeta": list("internal/httpapi/rest internal/kafka"),
			"internal/telemetry":   nil,

			// The tools are clients of any Kafka cluster.
			"internal/tools/admin":  list("internal/cluster internal/kafka internal/logcopy internal/redelivery/unavailable internal/schema internal/security/acl internal/streamsmeta"),
			"internal/tools/backup": list("internal/tools/admin/backupstate internal/tools/admin/mirrorstate internal/cluster/extension internal/cut internal/kafka internal/logcopy"),
			"internal/tools/bench":  list("consumer registry/registrytest schema streams internal/httpapi/rest"),
			"internal/tools/dbcopy": list("internal/schema/mysqljson internal/schema/sqlcatalog internal/schema/sqltypes internal/tools/admin/copystate internal/httpapi/rest internal/kafka"),
			"internal/tools/mirror": list("internal/tools/admin/mirrorstate internal/cluster/extension internal/cut internal/httpapi/ops internal/kafka internal/logcopy"),
			"internal/tools/reset":  list("internal/tools/admin/inspect internal/kafka internal/streamsmeta"),
			"internal/tools/query":  list("internal/cut internal/kafka internal/logcopy internal/parquetfile internal/redelivery/unavailable internal/schema internal/streamsmeta schema/data"),

			// A checker shares no code that reads values with what it checks.
			"internal/tools/dbcopy/sqldb":  list("internal/schema/sqlcatalog"),
			"internal/tools/dbcopy/verify": list("internal/tools/dbcopy/sqldb"),

			// Test support.
			"internal/testing":               list("broker internal/kafka"),
			"internal/testing/conditiontest": list("connect/plugin internal/kafka/condition"),
			"internal/testing/apporacle":     list("deadletter schema/rows streams internal/kafka internal/streamsmeta internal/tools/reset internal/testing/testkit"),

			// Programs combine components.
			"streams/trial": list("broker internal/cluster/extension internal/tools/backup internal/cut internal/logcopy internal/streamsmeta statestore streams " + clients),

			"cmd":      list("broker connect console consumer deadletter delay registry schema streams weirenv internal/cluster internal/cut internal/logcopy internal/security internal/streamsmeta internal/tools " + clients),
			"bench":    list("consumer registry/registrytest schema streams internal/httpapi/rest internal/tools/bench"),
			"examples": list("broker connect consumer deadletter delay logfile schema statestore streams"),
			"weirtest": list("connect delay registry/registrytest internal/testing/testcluster"),
			"docs":     nil,
		},
		Pure: purePackages(),
		// They define the interfaces through which pure code reaches stores and connectors, or only compute with cached buffers.
		PureMayImport: list(`statestore connect/plugin connect/connectors/internal/debezium connect/connectors/mysql/internal/config
			connect/connectors/internal/lossy broker/internal/compress streams/internal/fastjson`),
	}
}

// purePackages returns the state machines and formats, which have no I/O, goroutines, locks or clocks.
func purePackages() (paths []string) {
	for prefix, names := range map[string]string{
		"broker/internal/": `commitlog/cleaner commitlog/layout controller/voters fetchsession isr machine machine/field metadata producer record txn
			group group/assignor group/classic group/consumer group/membership group/settings group/share share/inflight share/state tiered/format`,
		"streams/": `processor serde internal/assign internal/capability internal/fill internal/graph internal/host internal/op/custom/timerqueue internal/watermark
			internal/runtime/commit internal/runtime/global internal/route internal/runtime/job internal/runtime/retry internal/runtime/sorter internal/runtime/staleness internal/runtime/task internal/runtime/taskdb`,
		"connect/":                           "internal/sinkorder internal/sinkposition internal/sourcestate internal/sourcetxn connectors/postgres/internal/change connectors/postgres/internal/continuity connectors/sql/internal/coerce connectors/sql/internal/history",
		"connect/connectors/mysql/internal/": "change charset ddl gtid history jsonb logevent table",
		"internal/": `cluster/extension cluster/placement tools/backup/chain tools/bench/page jsontext kafka/rendezvous kafka/topicname logcopy/batch tools/mirror/cursor redelivery/delayformat redelivery/dlqheaders redelivery/retrylog redelivery/unavailable
			schema/connectjson schema/connecttext schema/exact schema/fill schema/mysqljson schema/lastsource schema/retype schema/schemaformat schema/schemaformat/avro schema/slab schema/sqltypes schema/toast security/acl security/acl/role streamsmeta/grid streamsmeta/topology`,
		"": "consumer/internal/flow deadletter/internal/index delay/internal/timeline registry/internal/subjects schema/data",
	} {
		paths = append(paths, in(prefix, names)...)
	}
	return paths
}

// in returns each of the space-separated names with a prefix.
func in(prefix, names string) (paths []string) {
	for name := range strings.FieldsSeq(names) {
		paths = append(paths, prefix+name)
	}
	return paths
}
