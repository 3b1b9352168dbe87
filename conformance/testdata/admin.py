"""Calls every public method of confluent-kafka's AdminClient and checks the results. The broker has SASL and an authorizer."""
import sys
import time
import warnings

from confluent_kafka import (
    Consumer, ConsumerGroupState, ConsumerGroupTopicPartitions, ConsumerGroupType, ElectionType, IsolationLevel, KafkaError,
    KafkaException, Producer, TopicCollection, TopicPartition,
)
from confluent_kafka.admin import (
    AclBinding, AclBindingFilter, AclOperation, AclPermissionType, AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource,
    ConfigSource, NewPartitions, NewTopic, OffsetSpec, ResourcePatternType, ResourceType, ScramCredentialInfo, ScramMechanism,
    UserScramCredentialDeletion, UserScramCredentialUpsertion,
)

warnings.simplefilter("ignore", DeprecationWarning)  # deprecated calls must work too
TIMEOUT = 30
address = sys.argv[1]
base = {
    "bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": "secret",
}
called = set()


class Admin:
    """An AdminClient that records which methods are used."""

    def __init__(self, config):
        self.client = AdminClient(config)

    def __getattr__(self, name):
        called.add(name)
        return getattr(self.client, name)


admin = Admin(base)


def only(futures):
    [future] = futures.values()
    return future.result(TIMEOUT)


def equal(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def refused(futures, code):
    try:
        got = only(futures)
    except KafkaException as e:
        equal(e.args[0].name(), KafkaError(code).name())
    else:
        raise AssertionError(f"got {got!r}, want {KafkaError(code).name()}")


def cluster():
    described = admin.describe_cluster(include_authorized_operations=True).result(TIMEOUT)
    equal([(n.id, f"{n.host}:{n.port}") for n in described.nodes], [(1, address)])
    equal(described.controller.id, 1)
    assert AclOperation.ALTER in described.authorized_operations, described.authorized_operations
    equal(len(described.cluster_id), 22)
    equal(admin.cluster_id(timeout=TIMEOUT), described.cluster_id)


def topics():
    equal(only(admin.create_topics([NewTopic("dry", 1)], validate_only=True)), None)
    equal(only(admin.create_topics([NewTopic("t", 2, 1, config={"retention.ms": "-1"})])), None)
    equal(only(admin.create_topics([NewTopic("placed", 1, replica_assignment=[[1]])])), None)
    refused(admin.create_topics([NewTopic("t", 2, 1)]), KafkaError.TOPIC_ALREADY_EXISTS)
    refused(admin.create_topics([NewTopic("wide", 1, 2)]), KafkaError.INVALID_REPLICATION_FACTOR)
    equal(only(admin.create_partitions([NewPartitions("t", 3)])), None)
    equal(only(admin.create_partitions([NewPartitions("placed", 2, replica_assignment=[[1]])])), None)
    refused(admin.create_partitions([NewPartitions("t", 2)]), KafkaError.INVALID_PARTITIONS)
    listed = admin.list_topics(timeout=TIMEOUT).topics
    equal({name: len(t.partitions) for name, t in listed.items()}, {"t": 3, "placed": 2})
    t = only(admin.describe_topics(TopicCollection(["t"]), include_authorized_operations=True))
    equal([(p.id, p.leader.id, [n.id for n in p.replicas], [n.id for n in p.isr]) for p in t.partitions], [(p, 1, [1], [1]) for p in range(3)])
    assert not t.is_internal and t.topic_id.get_most_significant_bits() and AclOperation.READ in t.authorized_operations, vars(t)
    equal(only(admin.delete_topics(["placed"])), None)
    refused(admin.delete_topics(["placed"]), KafkaError.UNKNOWN_TOPIC_OR_PART)
    refused(admin.describe_topics(TopicCollection(["placed"])), KafkaError.UNKNOWN_TOPIC_OR_PART)


def elections():
    for kind in ElectionType:
        results = admin.elect_leaders(kind, [TopicPartition("t", 0), TopicPartition("t", 9)]).result(TIMEOUT)
        equal({p.partition: e.code() for p, e in results.items()}, {0: KafkaError.ELECTION_NOT_NEEDED, 9: KafkaError.UNKNOWN_TOPIC_OR_PART})
        equal(admin.elect_leaders(kind).result(TIMEOUT), {})


def configs():
    def read(kind, name, key):
        entry = only(admin.describe_configs([ConfigResource(kind, name)]))[key]
        return entry.value, ConfigSource(entry.source)

    def change(kind, name, key, operation, value):
        entry = ConfigEntry(key, value, incremental_operation=operation)
        return admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=[entry])])

    topic, own, op = (ResourceType.TOPIC, "t"), ConfigSource.DYNAMIC_TOPIC_CONFIG, AlterConfigOpType
    equal(read(*topic, "retention.ms"), ("-1", own))
    only(admin.alter_configs([ConfigResource(*topic, set_config={"max.message.bytes": "5000"})]))
    equal(read(*topic, "max.message.bytes"), ("5000", own))
    equal(read(*topic, "retention.ms"), ("604800000", ConfigSource.DEFAULT_CONFIG))  # the call replaces all of them
    for operation, value, want in [
        (op.SET, "compact", ("compact", own)), (op.APPEND, "delete", ("compact,delete", own)),
        (op.SUBTRACT, "compact", ("delete", own)), (op.DELETE, None, ("delete", ConfigSource.DEFAULT_CONFIG)),
    ]:
        only(change(*topic, "cleanup.policy", operation, value))
        equal(read(*topic, "cleanup.policy"), want)
    refused(change(*topic, "retention.ms", op.SET, "soon"), KafkaError.INVALID_CONFIG)
    for *entry, value, source in [
        (ResourceType.BROKER, "1", "max.connections", "999", ConfigSource.DYNAMIC_BROKER_CONFIG),
        (ResourceType.GROUP, "g", "consumer.session.timeout.ms", "50000", ConfigSource.GROUP_CONFIG),
    ]:
        only(change(*entry, op.SET, value))
        equal(read(*entry), (value, source))


def records():
    now = int(time.time() * 1000)
    producer = Producer(base)
    for age in (30, 20, 0, 10):
        producer.produce("t", b"v", partition=0, timestamp=now - age)
    equal(producer.flush(TIMEOUT), 0)

    def offset(spec, **options):
        return only(admin.list_offsets({TopicPartition("t", 0): spec}, **options)).offset

    specs = [OffsetSpec.earliest(), OffsetSpec.for_timestamp(now - 25), OffsetSpec.max_timestamp(), OffsetSpec.latest()]
    equal([offset(spec) for spec in specs], [0, 1, 2, 4])
    equal(offset(OffsetSpec.for_timestamp(now + 1)), -1)
    equal(offset(OffsetSpec.latest(), isolation_level=IsolationLevel.READ_COMMITTED), 4)
    equal(only(admin.delete_records([TopicPartition("t", 0, 2)])).low_watermark, 2)
    equal(offset(OffsetSpec.earliest()), 2)
    refused(admin.delete_records([TopicPartition("t", 0, 5)]), KafkaError.OFFSET_OUT_OF_RANGE)


def group(protocol, kind):
    def commit(offset):
        return admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(protocol, [TopicPartition("t", 0, offset)])])

    def committed(partitions=None):
        listed = only(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(protocol, partitions)], require_stable=True))
        return [(p.topic, p.partition, p.offset) for p in listed.topic_partitions]

    def listed(**filters):
        result = admin.list_consumer_groups(**filters).result(TIMEOUT)
        equal(result.errors, [])
        return [(g.group_id, g.state, g.type) for g in result.valid]

    member = Consumer({
        **base, "group.id": protocol, "group.protocol": protocol, "client.id": "reader", "auto.offset.reset": "earliest",
        "enable.auto.commit": False, "fetch.wait.max.ms": 10,
    })
    member.subscribe(["t"])
    member.commit(member.poll(TIMEOUT), asynchronous=False)
    equal(committed(), [("t", 0, 3)])
    equal(listed(states={ConsumerGroupState.STABLE}, types={kind}), [(protocol, ConsumerGroupState.STABLE, kind)])
    equal(listed(states={ConsumerGroupState.EMPTY}), [])
    g = only(admin.describe_consumer_groups([protocol], include_authorized_operations=True))
    equal((g.state, g.type, g.coordinator.id, g.is_simple_consumer_group), (ConsumerGroupState.STABLE, kind, 1, False))
    equal([(m.client_id, sorted(p.partition for p in m.assignment.topic_partitions)) for m in g.members], [("reader", [0, 1, 2])])
    assert AclOperation.READ in g.authorized_operations, g.authorized_operations
    if kind == ConsumerGroupType.CLASSIC:
        [old] = admin.list_groups(timeout=TIMEOUT)
        equal((old.id, old.state, old.protocol, [m.client_id for m in old.members]), (protocol, "Stable", "range", ["reader"]))
    refused(admin.delete_consumer_groups([protocol]), KafkaError.NON_EMPTY_GROUP)
    equal([p.error.code() for p in only(commit(4)).topic_partitions], [KafkaError.UNKNOWN_MEMBER_ID])
    member.close()
    equal([p.error for p in only(commit(4)).topic_partitions], [None])
    equal(committed([TopicPartition("t", 0)]), [("t", 0, 4)])
    equal(only(admin.delete_consumer_groups([protocol])), None)
    refused(admin.delete_consumer_groups([protocol]), KafkaError.GROUP_ID_NOT_FOUND)
    equal(listed(), [])
    equal(only(admin.describe_consumer_groups([protocol])).state, ConsumerGroupState.DEAD)


def users():
    def describe(future):
        return [(i.mechanism, i.iterations) for i in future.scram_credential_infos]

    def upsert(mechanism, iterations):
        return admin.alter_user_scram_credentials([UserScramCredentialUpsertion("ann", ScramCredentialInfo(mechanism, iterations), b"pw")])

    sha256, sha512 = ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512
    equal(admin.describe_user_scram_credentials().result(TIMEOUT), {})
    only(upsert(sha256, 4096))
    only(upsert(sha512, 8192))
    refused(upsert(sha256, 1), KafkaError.UNACCEPTABLE_CREDENTIAL)
    equal(describe(only(admin.describe_user_scram_credentials(["ann"]))), [(sha256, 4096), (sha512, 8192)])
    only(admin.alter_user_scram_credentials([UserScramCredentialDeletion("ann", sha512)]))
    refused(admin.alter_user_scram_credentials([UserScramCredentialDeletion("ann", sha512)]), KafkaError.RESOURCE_NOT_FOUND)
    equal({user: describe(d) for user, d in admin.describe_user_scram_credentials().result(TIMEOUT).items()}, {"ann": [(sha256, 4096)]})
    refused(admin.describe_user_scram_credentials(["nobody"]), KafkaError.RESOURCE_NOT_FOUND)


def acls():
    errors = []
    ann = Admin({**base, "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "ann", "sasl.password": "old", "error_cb": errors.append})
    deadline = time.monotonic() + TIMEOUT
    while not any(e.code() == KafkaError._AUTHENTICATION for e in errors):
        assert time.monotonic() < deadline, errors
        ann.poll(0.05)
    ann.set_sasl_credentials("ann", "pw")
    t = TopicCollection(["t"])
    refused(ann.describe_topics(t), KafkaError.TOPIC_AUTHORIZATION_FAILED)
    rule = AclBinding(ResourceType.TOPIC, "t", ResourcePatternType.PREFIXED, "User:ann", "*", AclOperation.DESCRIBE, AclPermissionType.ALLOW)
    matching = AclBindingFilter(ResourceType.ANY, "tt", ResourcePatternType.MATCH, None, None, AclOperation.ANY, AclPermissionType.ANY)
    refused(ann.create_acls([rule]), KafkaError.CLUSTER_AUTHORIZATION_FAILED)
    equal(only(admin.create_acls([rule])), None)
    equal(admin.describe_acls(matching).result(TIMEOUT), [rule])
    equal(only(ann.describe_topics(t, include_authorized_operations=True)).authorized_operations, [AclOperation.DESCRIBE])
    equal(only(admin.delete_acls([matching])), [rule])
    equal(admin.describe_acls(matching).result(TIMEOUT), [])


cluster()
topics()
elections()
configs()
records()
group("classic", ConsumerGroupType.CLASSIC)
group("consumer", ConsumerGroupType.CONSUMER)
users()
acls()
public = {name for name in dir(AdminClient) if not name.startswith("_") and callable(getattr(AdminClient, name))}
assert public <= called, f"this test does not call {sorted(public - called)}"
