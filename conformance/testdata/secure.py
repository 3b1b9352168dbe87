"""Runs the jobs of TestSecureClients with the client that the argument names: confluent_kafka or kafka."""
import io
import json
import logging
import sys
import time
from types import SimpleNamespace

TIMEOUT = 30


def run_confluent(job):
    from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

    def on_error(err):
        # librdkafka reports a refused login here, and keeps trying.
        if err.code() == KafkaError._AUTHENTICATION:
            errors.append(err)

    errors = []
    config = {"bootstrap.servers": job.addr, "ssl.ca.location": job.ca, "error_cb": on_error}
    if job.login == "mTLS":
        config |= {"security.protocol": "SSL", "ssl.certificate.location": job.keyStore, "ssl.key.location": job.keyStore}
    else:
        config |= {"security.protocol": "SASL_SSL", "sasl.mechanism": job.login}
        if job.login == "OAUTHBEARER":
            config["oauth_cb"] = lambda _: (job.secret, time.time() + 3600)
        else:
            config |= {"sasl.username": job.user, "sasl.password": job.secret}
    deadline = time.time() + TIMEOUT

    def check():
        if errors:
            raise KafkaException(errors[0])
        assert time.time() < deadline, "timed out"

    if job.action == "produce":
        producer = Producer(config | {"enable.idempotence": True})
        producer.poll(0)  # asks for the token
        for i in range(job.records):
            producer.produce(job.topic, str(i), on_delivery=lambda err, _: err and errors.append(err))
            while producer.flush(0.02):
                check()
            check()
            time.sleep(job.pauseMs / 1000)
        return None
    consumer = Consumer(config | {"group.id": job.group, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                                  "fetch.wait.max.ms": 100})
    try:
        consumer.subscribe([job.topic])
        got = []
        while len(got) < job.records:
            message = consumer.poll(0.1)
            if message is not None and message.error():
                errors.append(message.error())
            elif message is not None:
                got.append(message.value())
            check()
        consumer.commit(asynchronous=False)
        return got
    finally:
        consumer.close()


def run_kafka(job):
    from kafka import KafkaConsumer, KafkaProducer
    try:
        from kafka.net.sasl.oauth import AbstractTokenProvider
    except ImportError:
        from kafka.oauth import AbstractTokenProvider

    class Token(AbstractTokenProvider):
        def token(self):
            return job.secret

    config = {"bootstrap_servers": job.addr, "ssl_cafile": job.ca}
    if job.login == "mTLS":
        config |= {"security_protocol": "SSL", "ssl_certfile": job.keyStore, "ssl_keyfile": job.keyStore}
    else:
        config |= {"security_protocol": "SASL_SSL", "sasl_mechanism": job.login, "sasl_oauth_token_provider": Token(),
                   "sasl_plain_username": job.user, "sasl_plain_password": job.secret}
    if job.action == "produce":
        if "bootstrap_timeout_ms" in KafkaProducer.DEFAULT_CONFIG:
            config["bootstrap_timeout_ms"] = 5000
        producer = KafkaProducer(**config, acks="all", max_block_ms=TIMEOUT * 1000)
        try:
            for i in range(job.records):
                producer.send(job.topic, b"%d" % i).get(TIMEOUT)
                time.sleep(job.pauseMs / 1000)
            return None
        finally:
            producer.close(1)
    consumer = KafkaConsumer(job.topic, **config, group_id=job.group, auto_offset_reset="earliest", enable_auto_commit=False,
                             consumer_timeout_ms=TIMEOUT * 1000, fetch_max_wait_ms=100)
    try:
        got = [next(consumer).value for _ in range(job.records)]
        consumer.commit()
        return got
    finally:
        consumer.close()


run = {"confluent_kafka": run_confluent, "kafka": run_kafka}[sys.argv[1]]
# On a busy machine, its warnings about slow tasks would push the error out of the reported part of the log.
logging.getLogger("kafka.net.selector").setLevel(logging.ERROR)
for line in sys.stdin:
    job, result = SimpleNamespace(**json.loads(line)), {}
    log = io.StringIO()
    logging.basicConfig(level=logging.WARNING, stream=log, force=True)
    try:
        values = run(job)
        assert job.action == "produce" or values == [b"%d" % i for i in range(job.records)], values
    except Exception as e:
        result = {"error": f"{type(e).__name__}: {e}", "output": log.getvalue()[:500]}
    print(json.dumps(result), flush=True)
