// A device with MQTT.js. The arguments are the port, the password and the protocol level.
import assert from 'node:assert/strict';
import { on } from 'node:events';
import mqtt from 'mqtt';

const [port, password, level] = process.argv.slice(2);
const topic = `readings/${level}`;
const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, {
  protocolVersion: Number(level),
  clientId: `js${level}`,
  username: 'device',
  password,
  clean: false,
  resubscribe: false,
  reconnectPeriod: 100,
  properties: { sessionExpiryInterval: 3600 },
  will: { topic: `status/${level}`, payload: 'offline', qos: 1, retain: true },
});
client.on('error', (error) => assert.match(error.code, /^ECONN|^EPIPE/));

// Unlike events.once, this outlasts the errors while the node is down.
const connected = () => new Promise((resolve) => client.once('connect', resolve));
const inbox = new EventTarget();
const messages = on(inbox, 'message');
client.on('message', (_topic, _payload, packet) => {
  inbox.dispatchEvent(Object.assign(new Event('message'), { packet }));
});
const receive = async () => (await messages.next()).value[0].packet;

assert.equal((await connected()).sessionPresent, false);
await client.publishAsync(topic, 'retained', { qos: 1, retain: true });
const granted = await client.subscribeAsync([topic, 'commands/#'], { qos: 1 });
assert.deepEqual(granted.map(({ qos }) => qos), [1, 1]);
let message = await receive();
assert.deepEqual([`${message.payload}`, message.retain], ['retained', true]);

const properties = { contentType: 'text/plain', responseTopic: 'replies/7' };
const levels = Array.from({ length: 150 }, (_, number) => Math.floor(number / 50));
await Promise.all(levels.map((qos, n) => client.publishAsync(topic, `${n}`, { qos, properties })));
for (const [number, qos] of levels.entries()) {
  message = await receive();
  assert.deepEqual([`${message.payload}`, message.qos], [`${number}`, Math.min(qos, 1)]);
  assert.deepEqual({ ...message.properties }, level === '5' ? properties : {});
}

const reconnected = connected();
console.log('restart');
assert.equal((await reconnected).sessionPresent, true);
do {
  message = await receive(); // the last messages may come again
} while (message.topic === topic);
assert.deepEqual([message.topic, `${message.payload}`], ['commands/door', 'open']);
await client.endAsync();
console.log('done');
