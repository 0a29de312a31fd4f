"""A device with paho-mqtt. The arguments are the port, the password and the protocol level."""

import queue
import sys

from paho.mqtt import client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

port, password, level = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
is_5, topic = level == 5, f"readings/{level}"
answers, messages = queue.Queue(), queue.Queue()

options = {} if is_5 else {"clean_session": False}
client = paho.Client(paho.CallbackAPIVersion.VERSION2, f"paho{level}", protocol=level, **options)
client.username_pw_set("device", password)
client.will_set(f"status/{level}", "offline", 1, retain=True)
client.reconnect_delay_set(0.1, 0.1)
client.on_connect = lambda _c, _u, flags, code, _p: answers.put((code, flags.session_present))
client.on_subscribe = lambda _c, _u, _id, codes, _p: answers.put([code.value for code in codes])
client.on_message = lambda _c, _u, message: messages.put(message)
session = Properties(PacketTypes.CONNECT)
session.SessionExpiryInterval = 3600
client.connect("127.0.0.1", port, **({"clean_start": False, "properties": session} if is_5 else {}))
client.loop_start()
assert answers.get() == (0, False)

client.publish(topic, "retained", 1, retain=True).wait_for_publish()
client.subscribe([(topic, 2), ("commands/#", 1)])
assert answers.get() == [1, 1]
message = messages.get()
assert (message.payload, message.retain) == (b"retained", True)

properties = Properties(PacketTypes.PUBLISH)
properties.UserProperty = [("unit", "K"), ("unit", "C")]
properties.CorrelationData = b"\0\xff"
sent = [(str(number).encode(), number // 50) for number in range(150)]
for payload, qos in sent:
    last = client.publish(topic, payload, qos, properties=properties if is_5 else None)
for payload, qos in sent:
    message = messages.get()
    assert (message.payload, message.qos) == (payload, min(qos, 1)), message.payload
    assert not is_5 or message.properties.pack() == properties.pack(), message.properties
last.wait_for_publish()

print("restart", flush=True)
assert answers.get() == (0, True)
while (message := messages.get()).topic == topic:  # the last messages may come again
    pass
assert (message.topic, message.payload) == ("commands/door", b"open")
client.disconnect()
client.loop_stop()
print("done", flush=True)
