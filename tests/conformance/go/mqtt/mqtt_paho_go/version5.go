package main

import (
	"context"
	"fmt"
	"net"
	"strconv"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/extensions/rpc"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

// connect5 returns a client that has subscribed to the filters, and passes its messages to the channel.
func connect5(ctx context.Context, id string, messages chan *paho.Publish, filters ...string) *paho.Client {
	client := paho.NewClient(paho.ClientConfig{PacketTimeout: timeouts.Answer,
		ClientID: scenario.Name(id), Conn: Must(net.Dial("tcp", address("mqtt")))})
	Must(client.Connect(ctx, &paho.Connect{ClientID: scenario.Name(id), CleanStart: true}))
	if messages != nil {
		client.AddOnPublishReceived(func(received paho.PublishReceived) (bool, error) {
			messages <- received.Packet
			return true, nil
		})
	}
	for _, filter := range filters {
		Must(client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: 1}}}))
	}
	return client
}

func requestAndReply(ctx context.Context) string {
	requests, topic := make(chan *paho.Publish, 1), scenario.Name("go/requests")
	serving := connect5(ctx, "go-serving", requests, topic)
	go func() {
		request := next(ctx, requests)
		Must(serving.Publish(ctx, &paho.Publish{
			Topic:      request.Properties.ResponseTopic,
			Payload:    append([]byte("answer to "), request.Payload...),
			Properties: &paho.PublishProperties{CorrelationData: request.Properties.CorrelationData},
		}))
	}()
	asking := Must(rpc.NewHandler(ctx, connect5(ctx, "go-asking", nil)))
	return string(Must(asking.Request(ctx, &paho.Publish{Topic: topic, Payload: []byte("ask")})).Payload)
}

func shared(ctx context.Context) string {
	const jobs = 40
	topic := scenario.Name("go/jobs")
	workers := []chan *paho.Publish{make(chan *paho.Publish, jobs), make(chan *paho.Publish, jobs)}
	for n, messages := range workers {
		connect5(ctx, fmt.Sprint("go-worker", n), messages, "$share/workers/"+topic)
	}
	writer := connect5(ctx, "go-jobs", nil)
	for n := range jobs {
		Must(writer.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(strconv.Itoa(n))}))
	}
	scenario.Until("all jobs", func() bool { return len(workers[0])+len(workers[1]) >= jobs })
	bothWork, done := len(workers[0]) > 0 && len(workers[1]) > 0, map[string]bool{}
	for _, messages := range workers {
		for len(messages) > 0 {
			done[string((<-messages).Payload)] = true
		}
	}
	return Words(len(done), bothWork)
}

func askAMQP(ctx context.Context) string {
	settings := amqp10.ConnOptions{SASLType: amqp10.SASLTypeAnonymous(), WriteTimeout: timeouts.Answer}
	connection := Must(amqp10.Dial(ctx, "amqp://"+address("amqp"), &settings))
	defer connection.Close()
	session := Must(connection.NewSession(ctx, nil))
	requests := Must(session.NewReceiver(ctx, "/exchange/amq.topic/go.ask", nil))
	answers := make(chan *paho.Publish, 1)
	asking := connect5(ctx, "go-amqp", answers, "go/answers")
	Must(asking.Publish(ctx, &paho.Publish{Topic: "go/ask", QoS: 1, Payload: []byte("ask"),
		Properties: &paho.PublishProperties{ContentType: "text/plain", CorrelationData: []byte("c-1"),
			ResponseTopic: "go/answers", User: paho.UserProperties{{Key: "unit", Value: "C"}}}}))

	asked := Must(requests.Receive(ctx, nil))
	reply := amqp10.NewMessage([]byte("answer"))
	reply.Header = &amqp10.MessageHeader{Durable: true}
	reply.Properties = &amqp10.MessageProperties{CorrelationID: asked.Properties.CorrelationID}
	reply.ApplicationProperties = map[string]any{"unit": "F"}
	Check(Must(session.NewSender(ctx, *asked.Properties.ReplyTo, nil)).Send(ctx, reply, nil))
	answer := next(ctx, answers)
	return fmt.Sprintf("%s %v %s %s %s %s; %s %d %s %s", asked.GetData(), asked.Header.Durable,
		*asked.Properties.ContentType, asked.Properties.CorrelationID, asked.ApplicationProperties["unit"],
		*asked.Properties.ReplyTo, answer.Payload, answer.QoS, answer.Properties.CorrelationData,
		answer.Properties.User.Get("unit"))
}
