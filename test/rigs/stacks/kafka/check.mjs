import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../support/node-process.js';
import { checkMessages, createBank, LIMIT_MS } from '../bank.mjs';

const TOTAL = 100_000;
const PARTITIONS = 3;

const bank = await createBank([9092, 9093]);
const { reader } = bank;
const [address, controller] = [9092, 9093].map((port) => `127.0.0.1:${reader.port(port)}`);
const folder = join(reader.cwd, 'kafka');
const java = `java -Xmx512m -XX:TieredStopAtLevel=1 -cp '${folder}/libs/*'`;
let broker;
let kafka;

async function install() {
  const properties = {
    'process.roles': 'broker,controller',
    'node.id': 1,
    'controller.quorum.bootstrap.servers': controller,
    'controller.listener.names': 'CONTROLLER',
    listeners: `PLAINTEXT://${address},CONTROLLER://${controller}`,
    'log.dirs': `${folder}/data`,
    'offsets.topic.replication.factor': 1,
  };
  reader.save(
    'kafka/server.properties',
    Object.entries(properties)
      .map((pair) => pair.join('='))
      .join('\n'),
  );
  reader.save('kafka/pom.xml', readFileSync(new URL('pom.xml', import.meta.url), 'utf8'));
  await reader.run('mvn -q -B -f kafka/pom.xml dependency:copy-dependencies -DoutputDirectory=libs');
  await reader.run(`${java} kafka.tools.StorageTool format --standalone -t bank -c kafka/server.properties`);
  reader.env.KAFKA_BROKER = address;
}

const startBroker = () => (broker = reader.start(`${java} kafka.Kafka ${folder}/server.properties`));

/** Runs `work` with a new client, because the broker may have been killed since the last one. */
async function withClient(Client, options, work) {
  const client = new Client({ clientId: 'check', bootstrapBrokers: [address], retries: 0, ...options });
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}

/** The messages that were read, and the next offset of each partition. */
const messages = [];
const offsets = Array.from({ length: PARTITIONS }, (_, partition) => ({
  topic: 'bookings',
  partition,
  offset: 0n,
}));
let last = 0;

/** Reads up to the current end of the topic. */
function readMessages() {
  return withClient(kafka.Consumer, { groupId: 'unused' }, async (consumer) => {
    const { brokers, topics } = await consumer.metadata({ topics: ['bookings'] });
    const partitions = offsets.map(({ offset, partition }) => ({
      partition,
      fetchOffset: offset,
      partitionMaxBytes: 2 ** 26,
      currentLeaderEpoch: -1,
      lastFetchedEpoch: -1,
    }));
    const request = { topicId: topics.get('bookings').id, partitions };
    const { responses } = await consumer.fetch({
      node: [...brokers.keys()][0],
      maxWaitTime: 100,
      maxBytes: 2 ** 26,
      topics: [request],
    });
    for (const { partitionIndex, records = [] } of responses.flatMap((response) => response.partitions)) {
      for (const batch of records) {
        for (const { headers, key, value } of batch.records) {
          const { cents } = JSON.parse(value);
          messages.push({ id: String(headers[0][1]), account: String(key), cents });
          last = Math.max(last, cents);
        }
        offsets[partitionIndex].offset = batch.firstOffset + BigInt(batch.records.length);
      }
    }
  });
}

const receiver = {
  getLast: () =>
    readMessages().then(
      () => last,
      () => last,
    ),
  async restart() {
    await broker.kill('SIGKILL');
    startBroker();
  },
};

void test('Kafka misses no event through kill -9 of all parts, and repetitions have the same ID', async (context) => {
  await install();
  startBroker();
  await bank.start('A Kafka topic');
  kafka = await import(createRequire(join(reader.cwd, 'package.json')).resolve('@platformatic/kafka'));
  const topic = { topics: ['bookings'], partitions: PARTITIONS, replicas: 1 };
  const createTopic = () =>
    withClient(kafka.Admin, {}, (admin) => admin.createTopics(topic)).catch(() => undefined);
  await until('the topic exists', createTopic, LIMIT_MS).catch(() => assert.fail(broker.output));
  await bank.run(TOTAL, receiver, context);
  await bank.stopConsumers();
  await readMessages();
  const latest = new Map();
  const accounts = new Map(messages.map(({ account, cents }) => [cents, account]));
  for (const cents of checkMessages(messages, TOTAL, context)) {
    assert.ok(cents > (latest.get(accounts.get(cents)) ?? 0), `booking ${cents} is out of order`);
    latest.set(accounts.get(cents), cents);
  }
});

void test('the recipe compiles', () => reader.run('npx tsc --noEmit'));
