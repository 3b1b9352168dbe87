package main

import "slices"

// suites lists the packages of the conformance module. One that starts the binary names the components that it tests, if only
// the broker.
func suites() []suite { return slices.Concat(brokerSuites(), connectSuites(), otherSuites()) }

func brokerSuites() []suite {
	const cases = "streams/internal/client streams/streamstest"
	return []suite{
		{dir: "", part: part{components: "broker", needs: "clients node kafka pip"}, parts: []part{
			{name: "franz-go-1", run: "^TestFranzSuite$/one_broker", reads: "conformance/go.mod"},
			{name: "franz-go-3", run: "^TestFranzSuite$/three_replicas", reads: "conformance/go.mod", fullOnly: true},
			{name: "sarama", run: "^TestSaramaSuite$", reads: "conformance/go.mod"},
			{name: "responses", run: "ResponsesMatchKafka$", fullOnly: true},
			{name: "java", run: "^Test(Java|OldJava|Topologies|ConsumerAndShare)", fullOnly: true},
			{name: "kafka-tools", run: "^TestKafka(Tools|Reads|LogDir)", fullOnly: true},
			{name: "kafka-connect", run: "^TestConnect", components: "connect", fullOnly: true},
			{name: "page-views-1", run: "^TestPageViewsOverKills$", builds: "examples/pv-uv", needs: "access_log"},
			{name: "page-views-2", run: "^TestPageViewsOverBrokerFailures$", builds: "examples/pv-uv", needs: "access_log", fullOnly: true},
			{name: "streams/weir/apps", run: "^TestStreamsOnBrokers$/weir/apps|^TestADiskThatFills", tests: "streams", fullOnly: true},
			{name: "streams/weir/deploys", run: "^TestStreamsOnBrokers$/weir/deploys", tests: "streams/internal/deploytest", fullOnly: true},
			{name: "streams/weir/cases", run: "^TestStreamsOnBrokers$/weir/cases", tests: cases, fullOnly: true, alone: true},
			{name: "streams/kafka/apps", run: "^TestStreamsOnBrokers$/kafka/apps", tests: "streams", fullOnly: true},
			{name: "streams/kafka/deploys", run: "^TestStreamsOnBrokers$/kafka/deploys", tests: "streams/internal/deploytest", fullOnly: true},
			{name: "streams/kafka/oracle", run: "^TestAppsEqualSQLOnKafka$", fullOnly: true, alone: true},
			{name: "streams/kafka/recomputations", run: "^TestRecomputationsKeepRightResultsOnKafka$", fullOnly: true, alone: true},
			{name: "streams/kafka/model", run: "^TestAppsEqualOneThreadOnKafka$", fullOnly: true, alone: true},
			{name: "streams/kafka/cases", run: "^TestStreamsOnBrokers$/kafka/cases", tests: cases, fullOnly: true, alone: true},
		}},
		{dir: "cluster", smoke: "NewClusterHasCurrentLevel ControlledShutdownPausesClientsBriefly", part: part{components: "broker", needs: "kafka"}, parts: []part{
			{name: "faults", run: "^TestFaults$"},
			{name: "secured-faults", run: "^TestFaultsWithSecurity$", fullOnly: true},
			{name: "upgrades", run: "Upgrade", components: "mirror", fullOnly: true},
			{name: "resize", run: "^Test(GrowAndShrink|Throttled|Retire)", builds: "examples/pv-uv", fullOnly: true},
		}},
		{dir: "backup", part: part{components: "backup", needs: "kafka"}, parts: []part{
			{name: "directory", run: "^TestOracleOnDirectory$", seeds: 50, perUnit: 25, alone: true},
			{name: "minio", run: "^TestOracleOnMinIO$", needs: "minio", fullOnly: true, alone: true},
			{name: "services", run: "^TestOracleOfServices$", components: "connect sql registry mirror", fullOnly: true},
		}},
		{dir: "backupspeed", manual: true, part: part{components: "backup"}},
		{dir: "mirror", part: part{components: "mirror", needs: "kafka"}, parts: []part{
			{name: "from-weir", run: "^TestOracleFromWeir$", seeds: 50, perUnit: 25, alone: true},
			{name: "from-kafka", run: "^TestOracleFromKafka$", fullOnly: true, alone: true},
			{name: "groups-from-weir", run: "^TestGroupsFromWeir$", fullOnly: true, alone: true},
			{name: "groups-from-kafka", run: "^TestGroupsFromKafka$", fullOnly: true, alone: true},
		}},
		{dir: "tieredspeed", manual: true, part: part{components: "broker"}},
		{dir: "tiered", part: part{components: "broker"}, parts: []part{
			{name: "kafka", run: "^TestKafka$", needs: "kafka kafka_tiered", fullOnly: true},
			{name: "minio", run: "^TestMinIO$", needs: "minio", fullOnly: true},
			{name: "seaweedfs", run: "^TestSeaweedFS$", needs: "seaweedfs", fullOnly: true},
		}},
		{dir: "movein", part: part{components: "mirror connect sql", builds: "examples/pv-uv", needs: "kafka databases", fullOnly: true}},
	}
}

func connectSuites() []suite {
	const (
		debezium = "kafka debezium"

		sqlSmoke       = "SinkContract SinkModes Bulk EveryType RowsThatCommitLate ColumnsFollowFieldsThatChange CopyWithForeignKeys"
		postgresSmoke  = "Types Changes Signals Doctor SnapshotResumes RestartAfterEachBatch DroppedSlot RestoredFiles Partitions"
		mysqlSmoke     = "Types RecordKeys SnapshotHandsOverToTheStream IncrementalSnapshotWithWritersAndRestarts FailoverByGTIDs PurgedBinlog"
		copySmoke      = "LibraryOfPostgres ReleasedCopy RunNamesWhatStandsInTheWay PasswordsAppearNowhere"
		mongoSinkSmoke = "Contract Worker Updates ChangeStream RepeatsMatchAModel TransactionOfAKilledWorker"
	)
	return []suite{
		{dir: "databases", newer: true, smoke: sqlSmoke, part: part{components: "connect sql", needs: "databases"}, parts: []part{
			{name: "on-kafka", run: "^TestSecureKafka$", needs: "kafka", fullOnly: true, notNewer: true},
		}},
		{dir: "postgres", newer: true, smoke: postgresSmoke, part: part{
			components: "connect postgres sql", needs: "databases", builds: "examples/outbox examples/shop-stats", tests: "examples/orders",
		}, parts: []part{
			{name: "debezium", run: "^TestDebezium$", needs: debezium, fullOnly: true, notNewer: true},
		}},
		{dir: "mysql", newer: true, smoke: mysqlSmoke, part: part{components: "connect mysql sql", needs: "databases"}, parts: []part{
			{name: "debezium", run: "^TestDebezium$", needs: debezium, fullOnly: true},
		}},
		{dir: "copies", newer: true, part: part{components: "connect sql postgres mysql", needs: "databases"}, parts: []part{
			{name: "sql", run: "^TestCopyEqualsSource$", seeds: 50, perUnit: 25},
			{name: "command", run: "^TestCommand", components: "copy", seeds: 5, perUnit: 5, fullOnly: true},
			{name: "mongodb", run: "^TestCopyInMongoDB", components: "mongodb", needs: "mongodb", seeds: 12, perUnit: 12, fullOnly: true},
			{name: "collections", run: "^TestCopyOfMongoDB", components: "mongodb", needs: "mongodb", seeds: 50, perUnit: 50, notNewer: true},
		}},
		{dir: "cutover", newer: true, part: part{components: "copy connect sql postgres mysql", needs: "databases"}},
		{dir: "dbcopy", newer: true, smoke: copySmoke, part: part{components: "copy console connect sql postgres mysql", needs: "databases"}, parts: []part{
			{name: "on-kafka", run: "^TestOnKafka$", needs: "kafka", fullOnly: true, notNewer: true},
			{name: "values", run: "^Test(VerifyFindsEach|VerifyTellsLag|ValueThat|ChangedKey|Speed)", fullOnly: true},
			{name: "interrupted", run: "^Test(FinishIsInterrupted|UpgradeOf)", fullOnly: true},
			{name: "postgres", run: "^TestPostgres", fullOnly: true},
			{name: "mysql", run: "^TestMySQL", fullOnly: true},
			{name: "tables", run: "^Test(Table|Load|Rows|Migration|Generated|Rest|Repair)", fullOnly: true},
		}},
		{dir: "incidents", newer: true, part: part{components: "connect sql postgres mysql", needs: "databases"}, parts: []part{
			{name: "copy", run: "^TestCopyIsEqualOrSaysSo$", seeds: 50, perUnit: 25},
		}},
		{dir: "mongodb/oracle", part: part{components: "connect mongodb", needs: "mongodb"}, parts: []part{
			{name: "copy", run: "^TestCopyEqualsSource$", seeds: 50, perUnit: 10},
			{name: "remedies", run: "^TestRemediesThroughAMongos$", seeds: 50, perUnit: 5, fullOnly: true},
		}},
		{dir: "mongodb/judge", part: part{components: "connect mongodb", needs: "mongodb kafka mongodb_connector"}},
		{dir: "mongodb/sink", smoke: mongoSinkSmoke, part: part{components: "connect mongodb", needs: "mongodb"}},
		{dir: "mongodb/source", part: part{components: "connect mongodb sql", needs: "mongodb kafka"}},
		{dir: "ingest", part: part{components: "connect ingest"}, parts: []part{
			{name: "oracle", run: "^TestAcknowledgedEventsAreStoredOnce$", seeds: 10, perUnit: 5},
			{name: "browser", run: "^TestABrowser", needs: "browser"},
			{name: "on-kafka", run: "^TestOnKafka$", needs: "kafka", fullOnly: true},
			{name: "speed", run: "^TestSpeed$", fullOnly: true, alone: true},
		}},
		{dir: "sinks/http", part: part{components: "connect http deadletter"}},
		{dir: "sinks/redis", part: part{components: "connect redis", needs: "databases kafka"}},
		{dir: "sinks/s3", part: part{components: "connect s3 deadletter", needs: "minio kafka pip", fullOnly: true}},
		{dir: "sinks/search", part: part{components: "connect search deadletter", needs: "opensearch", fullOnly: true}},
	}
}

func otherSuites() []suite {
	return []suite{
		{dir: "alerts", part: part{components: "alerts deadletter", needs: "prometheus"}, parts: []part{
			{name: "brokers", run: "^Test(RollingRestart|LostBroker|OfflinePartitions|BrokerKeeps)", fullOnly: true},
			{name: "connect", run: "^Test(SinkAndWorker|Slot)$", components: "connect postgres", needs: "databases", fullOnly: true},
		}},
		{dir: "avro", part: part{needs: "avro", fullOnly: true}},
		{dir: "console", smoke: "TopicPages ServicePages Graphs", part: part{
			components: "console demo streams connect sql registry delay deadletter mirror backup query copy postgres",
			builds:     "cmd/weir/internal/demo/standalone", needs: "browser kafka databases",
			reads: "internal/httpapi/webui/assets internal/tools/admin/why",
		}, parts: []part{
			{name: "commands", run: "^TestCommands$", fullOnly: true},
			{name: "sessions", run: "^TestConsole", fullOnly: true},
			{name: "as-shown", run: "AsItIsShown$", fullOnly: true},
		}},
		{dir: "consumer", part: part{needs: "kafka", fullOnly: true}},
		{dir: "deadletters", smoke: "WebPage ReplayIsKilled ReplayToSink", part: part{components: "alerts deadletter connect mirror backup", needs: "browser prometheus"}},
		{dir: "delay", part: part{components: "delay", needs: "kafka"}},
		{dir: "deploy", part: part{components: "streams", needs: "kafka"}},
		{dir: "gomodule", part: part{builds: binary, reads: "*go.mod *go.sum", fullOnly: true}}, // the gate has it as arch/module
		{dir: "kubernetes", part: part{components: allComponents, needs: "kubernetes", reads: "deploy", fullOnly: true}, parts: []part{
			{name: "services", run: "^TestChartRunsServices$", alone: true},
			{name: "readiness", run: "^TestChartWaitsForBrokersInSync$", alone: true},
			{name: "operations", run: "^TestChartOperatesBrokers$", alone: true},
			{name: "upgrade", run: "^TestChartUpgradeAndRollback$", alone: true},
			{name: "procedures", run: "^TestProceduresOf", alone: true},
		}},
		{dir: "listeners", part: part{components: allComponents, builds: "examples/pv-uv", needs: "databases", fullOnly: true}},
		{dir: "mongodb/streams", part: part{needs: "mongodb"}},
		{dir: "pvuv", part: part{builds: "examples/pv-uv", needs: "browser"}},
		{dir: "query", part: part{components: "query", needs: "duckdb"}, parts: []part{
			{name: "answers", run: "^TestAnswersEqualDuckDBs$", seeds: 200, perUnit: 100},
			{name: "running-app", run: "^TestRunningAppEqualsSQL$", alone: true},
			{name: "on-kafka", run: "^TestOnKafka$", needs: "kafka", fullOnly: true},
			{name: "pv-uv", run: "PVUV$", builds: "examples/pv-uv", needs: "access_log", fullOnly: true},
			{name: "speed", run: "^TestSpeed$", fullOnly: true, alone: true},
		}},
		{dir: "registry", part: part{components: "registry connect sql", needs: "kafka pip gcc"}},
		{dir: "statements", newer: true, part: part{components: "query", needs: "databases", alone: true}},
		{dir: "trial", part: part{components: "broker"}, parts: []part{
			{name: "oracle", run: "^TestOracleOnWeir$", tests: "streams streams/trial", seeds: 100, perUnit: 50, fullOnly: true, alone: true},
			{name: "on-kafka", run: "OnKafka$", tests: "streams streams/trial", needs: "kafka", fullOnly: true, alone: true},
			{name: "speed", run: "^TestSpeed$", fullOnly: true, alone: true},
		}},
		{dir: "scenarios", part: part{needs: "kafka", fullOnly: true}},
	}
}
