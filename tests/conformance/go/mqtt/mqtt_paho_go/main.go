// Paho's two clients for Go: paho.mqtt.golang for 3.1 and 3.1.1, and paho.golang for 5, also with go-amqp.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strconv"

	mqtt3 "github.com/eclipse/paho.mqtt.golang"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

var (
	all       = []string{"mosquitto", "rabbitmq", "activemq"}
	with5     = []string{"mosquitto", "rabbitmq"}
	mosquitto = []string{"mosquitto"}
)

func main() {
	Run(
		Step{Name: "3.1", Originals: all, Expected: "0 1", Body: roundTrip(3, "tcp", "mqtt", 1)},
		Step{Name: "3.1.1 with QoS 2", Originals: all, Expected: "0 1 2", Body: roundTrip(4, "tcp", "mqtt", 2)},
		Step{Name: "WebSocket", Originals: Both, Expected: "0 1", Body: roundTrip(4, "ws", "web_mqtt", 1)},
		Step{Name: "TLS", Expected: "0 1 2", Body: roundTrip(4, "ssl", "mqtts", 2)},
		Step{Name: "request and reply", Originals: with5, Expected: "answer to ask", Body: requestAndReply},
		Step{Name: "a shared subscription", Originals: mosquitto, Expected: "40 true", Body: shared},
		Step{Name: "to AMQP 1.0 and back", Originals: RabbitMQ, Body: askAMQP,
			Expected: "ask true text/plain c-1 C /exchanges/amq.topic/go.answers; answer 1 c-1 F"},
		Step{Name: "a session through kill -9", Expected: "true 50", Body: crash},
	)
}

func address(port string) string {
	return net.JoinHostPort(scenario.Arg("host", "127.0.0.1"), scenario.Arg(port, "1883"))
}

func next[T any](ctx context.Context, from chan T) T {
	select {
	case value := <-from:
		return value
	case <-ctx.Done():
		panic("no message has arrived")
	}
}

func await(token mqtt3.Token) mqtt3.Token {
	scenario.Equal(true, token.WaitTimeout(timeouts.Answer), "an answer")
	Check(token.Error())
	return token
}

// device is a client of version 3.
type device struct {
	mqtt3.Client
	messages  chan mqtt3.Message
	isPresent bool
}

func options(scheme, port, id string) *mqtt3.ClientOptions {
	return mqtt3.NewClientOptions().SetConnectTimeout(timeouts.Answer).SetKeepAlive(10 * timeouts.Answer).
		AddBroker(scheme + "://" + address(port) + "/ws").SetClientID(scenario.Name(id)).SetAutoReconnect(false)
}

func connect3(options *mqtt3.ClientOptions) device {
	messages := make(chan mqtt3.Message, 100)
	options.SetDefaultPublishHandler(func(_ mqtt3.Client, message mqtt3.Message) { messages <- message })
	client := mqtt3.NewClient(options)
	return device{client, messages, await(client.Connect()).(*mqtt3.ConnectToken).SessionPresent()}
}

func roundTrip(level uint, scheme, port string, highestQoS byte) func(context.Context) string {
	return func(ctx context.Context) string {
		settings := options(scheme, port, fmt.Sprint("go-", scheme, level)).SetProtocolVersion(level)
		if scheme == "ssl" {
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM(Must(os.ReadFile(scenario.Arg("tls", "") + "/ca.pem")))
			settings.SetTLSConfig(&tls.Config{RootCAs: roots})
		}
		client, topic := connect3(settings), scenario.Name(fmt.Sprint("go/", scheme, level))
		defer client.Disconnect(100)
		granted := await(client.Subscribe(topic, highestQoS, nil)).(*mqtt3.SubscribeToken).Result()[topic]
		var seen []any
		for qos := range granted + 1 {
			await(client.Publish(topic, qos, false, make([]byte, 20_000)))
			message := next(ctx, client.messages)
			scenario.Equal(20_000, len(message.Payload()), "the size")
			seen = append(seen, message.Qos())
		}
		return Words(seen...)
	}
}

func crash(ctx context.Context) string {
	topic := scenario.Name("go/meter")
	reader := connect3(options("tcp", "mqtt", "go-reader").SetCleanSession(false))
	await(reader.Subscribe(topic, 2, nil))
	reader.Disconnect(uint(timeouts.Answer.Milliseconds()))
	writer := connect3(options("tcp", "mqtt", "go-writer"))
	for n := range 50 {
		await(writer.Publish(topic, 2, false, strconv.Itoa(n)))
	}
	fmt.Println("KILL ME")
	scenario.Equal("RESTARTED\n", Must(bufio.NewReader(os.Stdin).ReadString('\n')), "the harness's answer")
	reader = connect3(options("tcp", "mqtt", "go-reader").SetCleanSession(false))
	inOrder := 0
	for inOrder < 50 && string(next(ctx, reader.messages).Payload()) == strconv.Itoa(inOrder) {
		inOrder++
	}
	return Words(reader.isPresent, inOrder)
}
