package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand"
	"net"
	"os"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session"
	"github.com/eclipse/paho.golang/paho/session/state"
	"github.com/eclipse/paho.golang/paho/store/file"
	"github.com/eclipse/paho.golang/paho/store/memory"

	"conformance/scenario"
	"conformance/timeouts"
)

const (
	// In a cluster, a node that is silent for this time counts as dead.
	clusterTimeout = 3 * time.Second
	// The body of the last message of a drain.
	end = "end"
)

var errLost = errors.New("the connection is lost")

// flow is the publisher and the subscriber of one topic.
type flow struct {
	// Of its records.
	name           string
	topic          string
	user, password string
	addresses      []string
	isInCluster    bool
	pause          time.Duration
	bodyBytes      int
}

// device has a session that outlives its connections.
type device struct {
	role    string
	session session.SessionManager
	receive func(body string)
}

// work returns nil when it is done. Its context ends with the connection.
type work func(connected context.Context, client *paho.Client, isResumed bool) error

// watchedSession shows the answer to a message, which Paho may get in a later connection.
type watchedSession struct {
	*state.State
	answers chan packets.ControlPacket
}

func (s watchedSession) AddToSession(ctx context.Context, packet session.Packet, _ chan<- packets.ControlPacket) error {
	return s.State.AddToSession(ctx, packet, s.answers)
}

func (f *flow) open(role string) *os.File {
	path := scenario.Arg("records", "") + "/" + f.name + "." + role
	record, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	scenario.Must(err, path)
	return record
}

func write(record *os.File, words ...any) {
	_, err := fmt.Fprintln(record, words...)
	scenario.Must(err, record.Name())
}

// repeat tries random addresses until the work has ended without an error.
func (f *flow) repeat(running context.Context, d device, body work) {
	failures := f.open(d.role + ".errors")
	for ; running.Err() == nil; time.Sleep(100 * time.Millisecond) {
		address := f.addresses[rand.Intn(len(f.addresses))]
		err := f.attempt(address, d, body)
		if err == nil {
			return
		}
		write(failures, time.Now().UTC().Format(time.RFC3339Nano), address, err)
	}
}

func (f *flow) attempt(address string, d device, body work) error {
	timeout, keepAlive, expiry := timeouts.Answer, uint16(0), uint32(math.MaxUint32)
	if f.isInCluster {
		timeout, keepAlive = clusterTimeout, uint16(clusterTimeout/time.Second)
	}
	socket, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return err
	}
	receive := func(received paho.PublishReceived) (bool, error) {
		d.receive(strings.TrimSpace(string(received.Packet.Payload)))
		return true, nil
	}
	client := paho.NewClient(paho.ClientConfig{
		PacketTimeout: timeouts.Answer,

		Conn:              packets.NewThreadSafeConn(socket),
		Session:           d.session,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){receive},
	})
	opening, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	answer, err := client.Connect(opening, &paho.Connect{
		ClientID: d.role + "-" + f.topic, KeepAlive: keepAlive,
		Username: f.user, UsernameFlag: true, Password: []byte(f.password), PasswordFlag: true,
		Properties: &paho.ConnectProperties{SessionExpiryInterval: &expiry},
	})
	if err != nil {
		return err
	}
	connected, lose := context.WithCancel(context.Background())
	go func() {
		<-client.Done()
		lose()
	}()
	err = body(connected, client, answer.SessionPresent)
	_ = socket.Close()
	<-connected.Done()
	return err
}

// subscriber keeps its unreleased identifiers in files, because the next program resumes its session.
func (f *flow) subscriber(receive func(body string)) device {
	store, err := file.New(scenario.Arg("records", ""), f.name+".received-", ".packet")
	scenario.Must(err, "the store of the session")
	return device{role: "consumed", session: state.New(memory.New(), store), receive: receive}
}

func (f *flow) addSubscription(connected context.Context, client *paho.Client, _ bool) error {
	filters := []paho.SubscribeOptions{{Topic: f.topic, QoS: 2}}
	_, err := client.Subscribe(connected, &paho.Subscribe{Subscriptions: filters})
	return err
}

// subscribe must precede the first message.
func (f *flow) subscribe() {
	early := func(body string) { panic("a message before the first one: " + body) }
	f.repeat(context.Background(), f.subscriber(early), f.addSubscription)
}

func (f *flow) consume(running context.Context) {
	running, stop := context.WithCancel(running)
	defer stop()
	record := f.open("consumed")
	d := f.subscriber(func(body string) {
		if body == end {
			stop()
			return
		}
		write(record, "d", body, 0)
		write(record, "a", body)
	})
	isSubscribed := true
	f.repeat(running, d, func(connected context.Context, client *paho.Client, isResumed bool) error {
		// The check reports the messages of a lost session. A drain still needs its last one.
		if isSubscribed = isSubscribed && isResumed; !isSubscribed {
			if err := f.addSubscription(connected, client, isResumed); err != nil {
				return err
			}
			isSubscribed = true
		}
		select {
		case <-running.Done():
			return nil
		case <-connected.Done():
			return errLost
		}
	})
}

// send publishes one message at a time, and goes on while answered says so. Paho repeats it in each connection.
func (f *flow) send(role string, body func() string, answered func(isStored bool) bool) {
	watched := watchedSession{state.NewInMemory(), make(chan packets.ControlPacket, 1)}
	isPending := false
	d := device{role: role, session: watched}
	f.repeat(context.Background(), d, func(connected context.Context, client *paho.Client, isResumed bool) error {
		isPending = isPending && (isResumed || len(watched.answers) > 0)
		for {
			if !isPending {
				message := &paho.Publish{Topic: f.topic, QoS: 2, Payload: []byte(body())}
				options := paho.PublishOptions{Method: paho.PublishMethod_AsyncSend}
				_, err := client.PublishWithOptions(connected, message, options)
				if isPending = err == nil || errors.Is(err, paho.ErrNetworkErrorAfterStored); err != nil {
					return err
				}
			}
			select {
			case answer := <-watched.answers:
				isPending = false
				// A refusal ends with its PUBREC.
				if !answered(answer.Type == packets.PUBCOMP) {
					return nil
				}
			case <-connected.Done():
				return errLost
			}
		}
	})
}

func (f *flow) publish(running context.Context) {
	record, id := f.open("published"), 0
	body := func() string {
		id++
		return fmt.Sprintf("%-*d", f.bodyBytes, id)
	}
	f.send("published", body, func(isStored bool) bool {
		if isStored {
			write(record, "c", id)
		} else {
			write(record, "n", id)
		}
		time.Sleep(f.pause)
		return running.Err() == nil
	})
}

// sendEnd has a connection of its own: the server may take no further message before some are acknowledged.
func (f *flow) sendEnd() {
	f.send("ended", func() string { return end }, func(isStored bool) bool {
		time.Sleep(f.pause)
		return !isStored
	})
}
