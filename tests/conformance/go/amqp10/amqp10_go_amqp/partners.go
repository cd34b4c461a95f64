package main

import (
	"context"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/go-stomp/stomp/v3"
	amqp091 "github.com/rabbitmq/amqp091-go"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

// converting is the port at which ActiveMQ converts messages for its other protocols.
const converting = "auto"

// channel091 declares these queues.
func channel091(queues ...string) (*amqp091.Connection, *amqp091.Channel) {
	connection := Must(timeouts.DialAMQP(scenario.AMQP(), "/"))
	channel := Must(connection.Channel())
	for _, name := range queues {
		Must(channel.QueueDeclare(name, true, false, false, false, nil))
	}
	return connection, channel
}

func next[T any](ctx context.Context, arriving <-chan T) T {
	select {
	case value := <-arriving:
		return value
	case <-ctx.Done():
		panic("no message has arrived")
	}
}

func askAMQP091(ctx context.Context) string {
	requests, replies := scenario.Name("go.requests"), scenario.Name("go.replies")
	connection, channel := channel091(requests, replies)
	defer connection.Close()
	c := dial(ctx, "amqp", "")
	defer c.close()
	replyTo, contentType, group := "/queues/"+replies, "text/plain", "app"
	c.send("/queues/"+requests, &amqp10.Message{
		Annotations: amqp10.Annotations{"x-note": "note"},
		Properties: &amqp10.MessageProperties{
			MessageID: "id-1", ReplyTo: &replyTo, ContentType: &contentType, GroupID: &group,
		},
		ApplicationProperties: map[string]any{"colour": "grün", "n": int32(7)},
		Data:                  [][]byte{[]byte("ask")},
	})
	asked := next(ctx, Must(channel.Consume(requests, "", true, false, false, false, nil)))
	Check(channel.PublishWithContext(ctx, "", asked.ReplyTo, false, false, amqp091.Publishing{
		CorrelationId: asked.MessageId, Headers: amqp091.Table{"done": true, "x-note": "note"}, Body: []byte("answer"),
	}))
	answer := c.take(c.receiver(replyTo, nil))
	return Words(string(asked.Body), asked.MessageId, asked.ContentType, asked.AppId, asked.Headers["colour"],
		asked.Headers["n"], asked.Headers["x-note"]) + "; " + Words(string(answer.GetData()),
		answer.Properties.CorrelationID, answer.ApplicationProperties["done"], answer.Annotations["x-note"])
}

// answerAMQP091 answers a client that uses direct reply-to.
func answerAMQP091(ctx context.Context) string {
	const direct = "amq.rabbitmq.reply-to"
	requests := scenario.Name("go.requests091")
	connection, channel := channel091(requests)
	defer connection.Close()
	answers := Must(channel.Consume(direct, "", true, false, false, false, nil))
	Check(channel.PublishWithContext(ctx, "", requests, false, false, amqp091.Publishing{
		ReplyTo: direct, CorrelationId: "c-1", AppId: "app", Type: "kind", Headers: amqp091.Table{"colour": "grün"},
		Body: []byte("ask"),
	}))
	c := dial(ctx, "amqp", "")
	defer c.close()
	asked := c.take(c.receiver("/queues/"+requests, nil))
	fields := asked.Properties
	c.send(*fields.ReplyTo, &amqp10.Message{
		Properties: &amqp10.MessageProperties{CorrelationID: fields.CorrelationID}, Data: [][]byte{[]byte("answer")},
	})
	answer := next(ctx, answers)
	return Words(string(asked.GetData()), fields.CorrelationID, *fields.GroupID, asked.Annotations["x-basic-type"],
		asked.ApplicationProperties["colour"]) + "; " + Words(string(answer.Body), answer.CorrelationId)
}

func dialSTOMP() *stomp.Conn {
	return Must(timeouts.DialSTOMP(scenario.Arg("host", "127.0.0.1") + ":" + scenario.Arg("stomp", "61613")))
}

func askSTOMP(ctx context.Context) string {
	requests, partner, c := scenario.Name("go.stomp"), dialSTOMP(), dial(ctx, converting, "")
	defer partner.Disconnect()
	defer c.close()
	answers := c.receiver("", &amqp10.ReceiverOptions{DynamicAddress: true})
	replyTo := answers.Address()
	c.send("queue://"+requests, &amqp10.Message{
		Properties:            &amqp10.MessageProperties{CorrelationID: "c-2", ReplyTo: &replyTo},
		ApplicationProperties: map[string]any{"colour": "grün"},
		Value:                 "ask",
	})
	asked := next(ctx, Must(partner.Subscribe("/queue/"+requests, stomp.AckAuto)).C)
	Check(asked.Err)
	id, send := asked.Header.Get("correlation-id"), stomp.SendOpt
	Check(partner.Send(asked.Header.Get("reply-to"), "", []byte("answer"),
		send.NoContentLength, send.Receipt, send.Header("correlation-id", id)))
	answer := c.take(answers)
	return Words(string(asked.Body), id, asked.Header.Get("colour")) + "; " +
		Words(answer.Value, answer.Properties.CorrelationID)
}

func answerSTOMP(ctx context.Context) string {
	requests, replies := scenario.Name("go.stomp.requests"), "/queue/"+scenario.Name("go.stomp.replies")
	partner, c, send := dialSTOMP(), dial(ctx, converting, ""), stomp.SendOpt
	defer partner.Disconnect()
	defer c.close()
	Check(partner.Send("/queue/"+requests, "", []byte("ask"), send.NoContentLength, send.Receipt,
		send.Header("reply-to", replies), send.Header("correlation-id", "c-3"), send.Header("colour", "grün")))
	asked := c.take(c.receiver("queue://"+requests, nil))
	id := asked.Properties.CorrelationID
	c.send(*asked.Properties.ReplyTo, &amqp10.Message{
		Properties: &amqp10.MessageProperties{CorrelationID: id}, Value: "answer",
	})
	answer := next(ctx, Must(partner.Subscribe(replies, stomp.AckAuto)).C)
	Check(answer.Err)
	return Words(asked.Value, id, asked.ApplicationProperties["colour"]) + "; " +
		Words(string(answer.Body), answer.Header.Get("correlation-id"))
}
