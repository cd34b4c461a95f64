// RabbitMQ's stream client, also with amqp091-go and go-amqp. user=NAME has the password sesame.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	. "conformance/amqp10/steps"
	"conformance/scenario"
)

func main() {
	codec := stream.Compression{}
	Run(
		step("de-duplication", RabbitMQ, "149 151 in order", deduplication),
		step("batches without a codec", RabbitMQ, "1000 in order 445 in order", batches(codec.None())),
		step("batches with gzip", RabbitMQ, "1000 in order 445 in order", batches(codec.Gzip())),
		step("batches with Snappy", RabbitMQ, "1000 in order 445 in order", batches(codec.Snappy())),
		step("batches with LZ4", RabbitMQ, "1000 in order 445 in order", batches(codec.Lz4())),
		step("batches with Zstandard", RabbitMQ, "1000 in order 445 in order", batches(codec.Zstd())),
		step("each kind of offset, and statistics", RabbitMQ, "0 20 7 10 21; 0 21", offsets),
		step("stored offsets", RabbitMQ, "Offset not found 39", storedOffsets),
		step("filters", RabbitMQ, "1 4 7", filters),
		step("a single active consumer", RabbitMQ, "0 10", singleActive),
		step("a super stream", RabbitMQ, "3 30", superStream),
		step("to AMQP 0-9-1", RabbitMQ, "warm 0 m-1 text/plain C", toAMQP091),
		step("from AMQP 0-9-1", RabbitMQ, "red m-1 text/plain C true", fromAMQP091),
		step("a compressed batch to AMQP 0-9-1", RabbitMQ, "[0 1 2]", batchToAMQP091),
		step("to AMQP 1.0", RabbitMQ, "warm 0 m-1 text/plain C", toAMQP10),
		step("from AMQP 1.0", RabbitMQ, "red m-1 text/plain C true", fromAMQP10),
		step("a forwarded port", RabbitMQ, "10 in order", forwarded),
		step("TLS", nil, "10 in order", encrypted),
		step("sequences and offsets after kill -9", nil, "100 41 120 in order", crash),
	)
}

// step gives the body a client and an empty stream.
func step(name string, originals []string, expected string, body func(client) string) Step {
	return Step{Name: name, Originals: originals, Expected: expected, Body: func(ctx context.Context) string {
		c := client{nil, ctx, scenario.Name("go " + name)}.with(options("stream"))
		defer c.Close()
		Check(c.DeclareStream(c.name, stream.NewStreamOptions().SetMaxAge(time.Hour)))
		return body(c)
	}}
}

func meter() *stream.ProducerOptions {
	return stream.NewProducerOptions().SetProducerName("meter")
}

func deduplication(c client) string {
	c.publish(meter(), numbers(0, 100)...)
	c.publish(meter(), numbers(50, 150)...)
	sequence := Must(c.QuerySequence("meter", c.name))
	c.publish(meter(), numbers(149, 151)...)
	return Words(sequence, c.read(from(offset.First())).expect(0, 151))
}

func batches(codec stream.Compression) func(client) string {
	return func(c client) string {
		c.publish(stream.NewProducerOptions().SetSubEntrySize(100).SetCompression(codec), numbers(0, 1000)...)
		return Words(c.read(from(offset.First())).expect(0, 1000), c.read(from(offset.Offset(555))).expect(555, 1000))
	}
}

func offsets(c client) string {
	c.publishNumbers(0, 10)
	time.Sleep(20 * time.Millisecond)
	between := time.Now().UnixMilli()
	time.Sleep(20 * time.Millisecond)
	c.publishNumbers(10, 20)
	c.publishNumbers(20, 21)
	var firsts []any
	for _, start := range []stream.OffsetSpecification{
		offset.First(), offset.Last(), offset.Offset(7), offset.Timestamp(between),
	} {
		firsts = append(firsts, c.read(from(start)).body())
	}
	atEnd := c.read(from(offset.Next()))
	c.publishNumbers(21, 22)
	firsts = append(firsts, atEnd.body())
	stats := Must(c.StreamStats(c.name))
	return Words(firsts...) + "; " + Words(Must(stats.FirstOffset()), Must(stats.CommittedChunkId()))
}

// store returns when the server has the offset.
func (c client) store(at int64) {
	Check(c.StoreOffset("billing", c.name, at))
	scenario.Until("the offset is stored", func() bool {
		stored, err := c.QueryOffset("billing", c.name)
		return err == nil && stored == at
	})
}

func storedOffsets(c client) string {
	c.publishNumbers(0, 100)
	_, missing := c.QueryOffset("billing", c.name)
	c.store(39)
	return Words(missing, c.read(from(offset.LastConsumed()).SetConsumerName("billing")).body())
}

func colour(body []byte) string {
	return []string{"green", "red", "blue"}[Must(strconv.Atoi(string(body)))%3]
}

func filters(c client) string {
	value := stream.NewProducerFilter(func(it message.StreamMessage) string { return colour(it.GetData()[0]) })
	c.publish(stream.NewProducerOptions().SetFilter(value), numbers(0, 9)...)
	isRed := func(it *amqp.Message) bool { return colour(it.GetData()) == "red" }
	red := c.read(from(offset.First()).SetFilter(stream.NewConsumerFilter([]string{"red"}, false, isRed)))
	return Words(red.body(), red.body(), red.body())
}

func singleActive(c client) string {
	member := func(start int64) reader {
		group := stream.NewSingleActiveConsumer(func(string, bool) stream.OffsetSpecification {
			return offset.Offset(start)
		})
		return c.read(from(offset.First()).SetConsumerName("billing").SetSingleActiveConsumer(group))
	}
	active, waiting := member(0), member(10)
	c.publishNumbers(0, 11)
	active.expect(0, 11)
	early := len(waiting.messages)
	Check(active.Close())
	return Words(early, waiting.body())
}

func superStream(c client) string {
	name := c.name + " super"
	Check(c.DeclareSuperStream(name, stream.NewPartitionsOptions(3)))
	byBody := stream.NewHashRoutingStrategy(func(it message.StreamMessage) string { return string(it.GetData()[0]) })
	producer := Must(c.NewSuperStreamProducer(name, stream.NewSuperStreamProducerOptions(byBody)))
	for _, one := range numbers(0, 30) {
		Check(producer.Send(one))
	}
	arrivals := make(chan [2]string, 100)
	consumer := Must(c.NewSuperStreamConsumer(name, func(at stream.ConsumerContext, it *amqp.Message) {
		arrivals <- [2]string{at.Consumer.GetStreamName(), string(it.GetData())}
	}, stream.NewSuperStreamConsumerOptions().SetOffset(offset.First())))
	partitions, bodies := map[string]bool{}, map[string]bool{}
	for range 30 {
		arrival := next(c.ctx, arrivals)
		partitions[arrival[0]], bodies[arrival[1]] = true, true
	}
	Check(consumer.Close())
	Check(producer.Close())
	Check(c.DeleteSuperStream(name))
	return Words(len(partitions), len(bodies))
}

func roundTrip(c client) string {
	defer c.Close()
	c.publishNumbers(0, 10)
	return c.read(from(offset.First())).expect(0, 10)
}

// forwarded publishes the server's port under another number, as Docker does.
func forwarded(c client) string {
	published := Must(net.Listen("tcp", "127.0.0.1:0"))
	defer published.Close()
	forward := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}
	go func() {
		for {
			outer, err := published.Accept()
			if err != nil {
				return
			}
			inner := Must(net.Dial("tcp", net.JoinHostPort(host, scenario.Arg("stream", "5552"))))
			go forward(inner, outer)
			go forward(outer, inner)
		}
	}()
	return roundTrip(c.with(options("stream").SetHost("127.0.0.1").SetPort(published.Addr().(*net.TCPAddr).Port)))
}

func encrypted(c client) string {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(Must(os.ReadFile(scenario.Arg("tls", "") + "/ca.pem")))
	settings := &tls.Config{RootCAs: roots, ServerName: "localhost"}
	return roundTrip(c.with(options("streams").IsTLS(true).SetTLSConfig(settings)))
}

func crash(c client) string {
	c.publish(meter(), numbers(0, 101)...)
	c.store(41)
	fmt.Println("KILL ME")
	scenario.Equal("RESTARTED\n", Must(bufio.NewReader(os.Stdin).ReadString('\n')), "the harness's answer")
	c = c.with(options("stream"))
	defer c.Close()
	sequence, stored := Must(c.QuerySequence("meter", c.name)), Must(c.QueryOffset("billing", c.name))
	c.publish(meter(), numbers(90, 120)...)
	return Words(sequence, stored, c.read(from(offset.First())).expect(0, 120))
}
