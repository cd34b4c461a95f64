// The Go client go-amqp in both dialects of AMQP 1.0, alone and with clients of AMQP 0-9-1 and STOMP.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

func main() {
	Run(
		Step{Name: "all sections and types", Originals: Both, Expected: "true true true true", Body: sections},
		Step{Name: "settle modes", Originals: Both, Expected: "settled unsettled marker", Body: settleModes},
		Step{Name: "drain", Originals: RabbitMQ, Expected: "0 3", Body: drain},
		Step{Name: "large messages of several links", Originals: Both, Expected: "[a b c]", Body: interleaved},
		Step{Name: "more messages than one credit", Originals: Both, Expected: "1200 in order", Body: many},
		Step{Name: "a refused link", Originals: RabbitMQ, Expected: "amqp:not-found m", Body: refusedLink},
		Step{Name: "a durable subscription", Originals: ActiveMQ, Expected: "missed later", Body: durable},
		Step{Name: "to AMQP 0-9-1 and back", Originals: RabbitMQ, Body: askAMQP091,
			Expected: "ask id-1 text/plain app grün 7 note; answer id-1 true note"},
		Step{Name: "from AMQP 0-9-1 and back", Originals: RabbitMQ, Body: answerAMQP091,
			Expected: "ask c-1 app kind grün; answer c-1"},
		Step{Name: "to STOMP and back", Originals: ActiveMQ, Body: askSTOMP, Expected: "ask c-2 grün; answer c-2"},
		Step{Name: "from STOMP and back", Originals: ActiveMQ, Body: answerSTOMP, Expected: "ask c-3 grün; answer c-3"},
	)
}

// client has one session.
type client struct {
	ctx        context.Context
	connection *amqp10.Conn
	session    *amqp10.Session
}

// dial connects to the port that an argument names.
func dial(ctx context.Context, port, container string) client {
	options := amqp10.ConnOptions{
		ContainerID: container, IdleTimeout: 2 * timeouts.Answer, WriteTimeout: timeouts.Answer,
	}
	url := "amqp://guest:guest@" + scenario.Arg("host", "127.0.0.1") + ":" + scenario.Arg(port, "5672")
	connection := Must(amqp10.Dial(ctx, url, &options))
	return client{ctx, connection, Must(connection.NewSession(ctx, nil))}
}

func (c client) close() {
	Check(c.session.Close(c.ctx))
	Check(c.connection.Close())
}

func (c client) sender(address string) *amqp10.Sender {
	return Must(c.session.NewSender(c.ctx, address, nil))
}

func (c client) receiver(address string, options *amqp10.ReceiverOptions) *amqp10.Receiver {
	return Must(c.session.NewReceiver(c.ctx, address, options))
}

func (c client) send(address string, messages ...*amqp10.Message) {
	sender := c.sender(address)
	for _, message := range messages {
		Check(sender.Send(c.ctx, message, nil))
	}
	Check(sender.Close(c.ctx))
}

func (c client) take(receiver *amqp10.Receiver) *amqp10.Message {
	message := Must(receiver.Receive(c.ctx, nil))
	Check(receiver.AcceptMessage(c.ctx, message))
	return message
}

// queue is an address that creates a queue.
func queue(base string) string {
	if Original() == "rabbitmq" {
		return "/queue/" + scenario.Name(base)
	}
	return scenario.Name(base)
}

func text(body string) *amqp10.Message {
	return &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true, Priority: 4}, Value: body}
}

func sections(ctx context.Context) string {
	c, address := dial(ctx, "amqp", ""), queue("go.sections")
	defer c.close()
	subject, group, created := "grün🙂", "g", time.UnixMilli(1_700_000_000_123)
	sent := &amqp10.Message{
		Header:      &amqp10.MessageHeader{Durable: true, Priority: 7},
		Annotations: amqp10.Annotations{"x-opt-note": "kept"},
		Properties: &amqp10.MessageProperties{
			MessageID: amqp10.UUID{1, 2, 3}, CorrelationID: uint64(1 << 63), Subject: &subject, GroupID: &group,
			CreationTime: &created,
		},
		ApplicationProperties: map[string]any{
			"byte": int8(-1), "ushort": uint16(65535), "ulong": uint64(1 << 63), "float": float32(0.5),
			"binary": []byte{0, 255}, "uuid": amqp10.UUID{9}, "null": nil, "true": true,
		},
		Value:  []any{"list", int64(-5), []int32{1, 2}, map[string]any{"nested": 2.5}},
		Footer: amqp10.Annotations{"x-sum": int32(3)},
	}
	c.send(address, sent)
	found := c.take(c.receiver(address, nil))
	bare := func(m *amqp10.Message) []byte {
		return Must((&amqp10.Message{Properties: m.Properties, Value: m.Value, Footer: m.Footer}).MarshalBinary())
	}
	return Words(found.Header.Durable && found.Header.Priority == 7, found.Annotations["x-opt-note"] == "kept",
		reflect.DeepEqual(sent.ApplicationProperties, found.ApplicationProperties),
		bytes.Equal(bare(sent), bare(found)))
}

// settleModes shows that a settled delivery does not return when its link ends.
func settleModes(ctx context.Context) string {
	c, address := dial(ctx, "amqp", ""), queue("go.modes")
	defer c.close()
	settled := amqp10.SenderSettleModeSettled.Ptr()
	sender := Must(c.session.NewSender(ctx, address, &amqp10.SenderOptions{SettlementMode: settled}))
	Check(sender.Send(ctx, text("settled"), nil))
	receiver := c.receiver(address, &amqp10.ReceiverOptions{RequestedSenderSettleMode: settled, Credit: 10})
	first := Must(receiver.Receive(ctx, nil))
	c.send(address, text("unsettled"))
	second := Must(receiver.Receive(ctx, nil))
	Check(receiver.Close(ctx))
	c.send(address, text("marker"))
	return Words(first.Value, second.Value, c.take(c.receiver(address, nil)).Value)
}

// drain sends flows with `drain` and no credit, which ActiveMQ never answers.
func drain(ctx context.Context) string {
	c, address := dial(ctx, "amqp", ""), queue("go.drain")
	defer c.close()
	receiver := c.receiver(address, &amqp10.ReceiverOptions{Credit: -1})
	drained := func() (count int) {
		Check(receiver.DrainCredit(ctx, nil))
		for receiver.Prefetched() != nil {
			count++
		}
		return count
	}
	Check(receiver.IssueCredit(5))
	empty := drained()
	c.send(address, text("a"), text("b"), text("c"))
	Check(receiver.IssueCredit(5))
	// The client drops credit that it has not sent when the drain begins.
	c.take(receiver)
	return Words(empty, 1+drained())
}

func interleaved(ctx context.Context) string {
	c, address := dial(ctx, "amqp", ""), queue("go.large")
	defer c.close()
	const size = 1 << 20
	var senders sync.WaitGroup
	for _, letter := range []byte("abc") {
		sender := c.sender(address)
		senders.Go(func() { Check(sender.Send(ctx, amqp10.NewMessage(bytes.Repeat([]byte{letter}, size)), nil)) })
	}
	senders.Wait()
	receiver, whole := c.receiver(address, nil), make([]string, 3)
	for range whole {
		if data := c.take(receiver).GetData(); bytes.Count(data, data[:1]) == size {
			whole[data[0]-'a'] = string(data[:1])
		}
	}
	return Words(whole)
}

func many(ctx context.Context) string {
	c, address := dial(ctx, "amqp", ""), queue("go.many")
	defer c.close()
	sender, receipts := c.sender(address), make([]amqp10.SendReceipt, 1200)
	for n := range receipts {
		receipts[n] = Must(sender.SendWithReceipt(ctx, &amqp10.Message{Value: int64(n)}, nil))
	}
	receiver := c.receiver(address, &amqp10.ReceiverOptions{Credit: 100})
	for n, receipt := range receipts {
		scenario.Equal(&amqp10.StateAccepted{}, Must(receipt.Wait(ctx)), "outcome")
		scenario.Equal(int64(n), c.take(receiver).Value, "body")
	}
	return fmt.Sprint(len(receipts), " in order")
}

// refusedLink shows that the session lives on.
func refusedLink(ctx context.Context) string {
	c, address := dial(ctx, "amqp", ""), queue("go.refused")
	defer c.close()
	_, err := c.session.NewSender(ctx, "/queues/missing", nil)
	var refusal *amqp10.Error
	if !errors.As(err, &refusal) {
		return Words(err)
	}
	c.send(address, text("m"))
	return Words(refusal.Condition, c.take(c.receiver(address, nil)).Value)
}

// durable shows that the end of a connection keeps a subscription, and a closing detach deletes it.
func durable(ctx context.Context) string {
	container, topic := scenario.Name("go-durable"), "topic://"+scenario.Name("go.durable")
	options := &amqp10.ReceiverOptions{
		Name: "news", SourceDurability: amqp10.DurabilityUnsettledState, SourceExpiryPolicy: amqp10.ExpiryPolicyNever,
	}
	first, publisher := dial(ctx, "amqp", container), dial(ctx, "amqp", "")
	defer publisher.close()
	first.receiver(topic, options)
	first.close()
	publisher.send(topic, text("missed"))
	var second client
	var receiver *amqp10.Receiver
	// The client does not wait for the answer to its close.
	scenario.Until("the container-id is free", func() (isFree bool) {
		defer func() { isFree = recover() == nil }()
		second = dial(ctx, "amqp", container)
		receiver = second.receiver(topic, options)
		return
	})
	defer second.close()
	missed := second.take(receiver)
	Check(receiver.Close(ctx))
	publisher.send(topic, text("unheard"))
	receiver = second.receiver(topic, options)
	publisher.send(topic, text("later"))
	return Words(missed.Value, second.take(receiver).Value)
}
