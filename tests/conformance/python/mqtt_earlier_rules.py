"""Paho on a server with the settings that give MQTT the rules of release 0.4.0."""

from mqtt_steps import Device, all_steps, properties, step, words
from scenario import run


@step("overlapping filters get one copy", "first [1, 2]; second [1]")
def overlapping(s):
    device = Device(s, "reader")
    for number, topic_filter in [(1, "a/#"), (2, "a/+")]:
        device.client.subscribe(topic_filter, 1, properties=properties("SUBSCRIBE", SubscriptionIdentifier=number))
        device.answer()
    device.publish("a/b", "first")
    device.publish("a", "second")
    copies = [device.receive(), device.receive()]
    return "; ".join(words(it.payload, sorted(it.properties.SubscriptionIdentifier)) for it in copies)


@step("a full session refuses a message for all", "0 151 closed closed ['fits', 'last']")
def full_session(s):
    s.operate("policy", "set", "short", "sleeper", '{"max-length":1,"overflow":"reject-publish"}')
    sleeper, other, sender = Device(s, "sleeper", kept=True), Device(s, "other"), Device(s, "sender")
    sleeper.subscribe("news", 2)
    sleeper.leave()
    other.subscribe("#", 1)
    answers = [sender.publish("news", payload) for payload in ["fits", "refused"]]
    answers += [Device(s, "old", version="3.1.1").publish("news", "refused", qos) for qos in [1, 2]]
    sender.publish("end", "last")
    return words(*answers, other.payloads_until("last"))


run(all_steps)
