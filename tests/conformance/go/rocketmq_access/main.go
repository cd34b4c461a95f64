// The Go client of RocketMQ from another machine, with the right keys, with wrong ones and without. The argument
// keys tells whether they are needed or ignored.
package main

import (
	"context"
	"fmt"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"conformance/scenario"
	"conformance/timeouts"
)

type keys struct{ name, access, secret string }

func (k keys) credentials() primitive.Credentials {
	return primitive.Credentials{AccessKey: k.access, SecretKey: k.secret}
}

func main() {
	rlog.SetLogLevel("fatal")
	right := keys{"right", "ann", "signing secret"}
	others := []keys{{"wrong", "ann", "another secret"}, {"unknown", "rocketmq2", "12345678"}, {name: "none"}}
	parts := []scenario.Part{{Name: "keys: right", Body: func() { use(right) }}}
	for _, other := range others {
		other := other
		if scenario.Arg("keys", "") == "needed" {
			parts = append(parts, scenario.Part{Name: "refused: " + other.name, Body: func() { refused(other) }})
		} else {
			parts = append(parts, scenario.Part{Name: "keys: " + other.name, Body: func() { use(other) }})
		}
	}
	scenario.Run(parts...)
}

func start(k keys) rocketmq.Producer {
	p, err := rocketmq.NewProducer(
		producer.WithNameServer(primitive.NamesrvAddr{scenario.NameServer()}),
		producer.WithGroupName(scenario.Name("GoPG_"+k.name)),
		producer.WithInstanceName("producer-"+k.name),
		producer.WithCredentials(k.credentials()),
		producer.WithSendMsgTimeout(timeouts.Answer),
		producer.WithRetry(0),
	)
	scenario.Must(err, "producer")
	scenario.Must(p.Start(), "start of the producer")
	return p
}

func send(p rocketmq.Producer, k keys, text string) error {
	topic := scenario.Name("GoAccess_" + k.name)
	_, err := p.SendSync(context.Background(), primitive.NewMessage(topic, []byte(text)))
	return err
}

func use(k keys) {
	p := start(k)
	for n := 0; n < 3; n++ {
		scenario.Must(send(p, k, fmt.Sprint("m", n)), "send")
	}
	seen := make(chan string, 100)
	c, err := rocketmq.NewPushConsumer(
		consumer.WithNameServer(primitive.NamesrvAddr{scenario.NameServer()}),
		consumer.WithGroupName(scenario.Name("GoCG_"+k.name)),
		consumer.WithInstance("consumer-"+k.name),
		consumer.WithCredentials(k.credentials()),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	)
	scenario.Must(err, "consumer")
	listen := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, message := range messages {
			seen <- string(message.Body)
		}
		return consumer.ConsumeSuccess, nil
	}
	topic := scenario.Name("GoAccess_" + k.name)
	scenario.Must(c.Subscribe(topic, consumer.MessageSelector{}, listen), "subscribe")
	scenario.Must(c.Start(), "start of the consumer")
	got := map[string]bool{}
	scenario.Until("three messages", func() bool {
		select {
		case text := <-seen:
			got[text] = true
		default:
		}
		return len(got) == 3
	})
	scenario.Must(c.Shutdown(), "shutdown of the consumer")
	scenario.Must(p.Shutdown(), "shutdown of the producer")
}

func refused(k keys) {
	p := start(k)
	err := send(p, k, "x")
	if err == nil {
		panic("accepted with keys: " + k.name)
	}
	fmt.Println("refused with:", err)
	scenario.Must(p.Shutdown(), "shutdown of the producer")
}
