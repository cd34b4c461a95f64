// The Go client rabbit-hole: every kind of object through the HTTP API, beside an AMQP client.
package main

import (
	"net/http"
	"net/url"

	rabbithole "github.com/michaelklishin/rabbit-hole/v2"
	amqp "github.com/rabbitmq/amqp091-go"

	"conformance/scenario"
	"conformance/timeouts"
)

var (
	client *rabbithole.Client
	vhost  = scenario.Name("rabbit-hole")
)

func main() {
	address := "http://" + scenario.Arg("host", "127.0.0.1") + ":" + scenario.Arg("management", "15672")
	var err error
	client, err = rabbithole.NewClient(address, "guest", "guest")
	scenario.Must(err, "client")
	scenario.Run(
		scenario.Part{Name: "node and user", Body: nodeAndUser},
		scenario.Part{Name: "virtual host, user, permissions, limits", Body: access},
		scenario.Part{Name: "queues, exchanges, bindings, policies", Body: declarations},
		scenario.Part{Name: "messages and pages", Body: messages},
		scenario.Part{Name: "connections", Body: connections},
		scenario.Part{Name: "definitions", Body: definitions},
		scenario.Part{Name: "delete", Body: remove},
	)
}

func expect(status int) func(*http.Response, error) {
	return func(response *http.Response, err error) {
		scenario.Must(err, "request")
		scenario.Equal(status, response.StatusCode, response.Request.Method+" "+response.Request.URL.Path)
	}
}

// RabbitMQ shows changes of a queue after some seconds.
func until(what string, holds func(queue *rabbithole.DetailedQueueInfo) bool) {
	scenario.Until(what, func() bool {
		queue, err := client.GetQueue(vhost, "q")
		scenario.Must(err, "queue")
		return holds(queue)
	})
}

func nodeAndUser() {
	overview, err := client.Overview()
	scenario.Must(err, "overview")
	nodes, err := client.ListNodes()
	scenario.Must(err, "nodes")
	scenario.Equal(overview.Node, nodes[0].Name, "node")
	scenario.Equal(true, nodes[0].IsRunning && nodes[0].MemUsed > 0, "a running node")
	me, err := client.Whoami()
	scenario.Must(err, "whoami")
	scenario.Equal("guest", me.Name, "user")
	ports, err := client.ProtocolPorts()
	scenario.Must(err, "ports")
	scenario.Equal(true, ports["amqp"] > 0 && ports["http"] > 0, "ports")
	alarms, err := client.HealthCheckAlarms()
	scenario.Must(err, "alarms")
	scenario.Equal("ok", alarms.Status, "no alarms")
}

func access() {
	settings := rabbithole.VhostSettings{Description: "of Go", Tags: rabbithole.VhostTags{"go", "test"}}
	expect(201)(client.PutVhost(vhost, settings))
	expect(204)(client.PutVhost(vhost, settings))
	found, err := client.GetVhost(vhost)
	scenario.Must(err, "vhost")
	scenario.Equal("of Go", found.Description, "description")
	user := rabbithole.UserSettings{Password: "sesame", Tags: rabbithole.UserTags{"management"}}
	expect(201)(client.PutUser(vhost, user))
	rights := rabbithole.Permissions{Configure: "^a", Write: ".*", Read: ".*"}
	expect(201)(client.UpdatePermissionsIn(vhost, vhost, rights))
	permissions, err := client.GetPermissionsIn(vhost, vhost)
	scenario.Must(err, "permissions")
	scenario.Equal("^a", permissions.Configure, "configure")
	expect(204)(client.PutVhostLimits(vhost, rabbithole.VhostLimitsValues{"max-queues": 10}))
	limits, err := client.GetVhostLimits(vhost)
	scenario.Must(err, "limits")
	scenario.Equal(10, limits[0].Value["max-queues"], "limit")
}

func declarations() {
	queue := rabbithole.QueueSettings{Durable: true, Arguments: map[string]interface{}{"x-max-length": 100}}
	expect(201)(client.DeclareQueue(vhost, "q", queue))
	expect(204)(client.DeclareQueue(vhost, "q", queue))
	_, err := client.DeclareQueue(vhost, "q", rabbithole.QueueSettings{})
	refusal, isRefused := err.(rabbithole.ErrorResponse)
	scenario.Equal(true, isRefused && refusal.StatusCode == 400, "another declaration is refused")
	expect(201)(client.DeclareExchange(vhost, "x", rabbithole.ExchangeSettings{Type: "topic", Durable: true}))
	binding := rabbithole.BindingInfo{Source: "x", Destination: "q", DestinationType: "queue", RoutingKey: "a.#"}
	expect(201)(client.DeclareBinding(vhost, binding))
	between, err := client.ListQueueBindingsBetween(vhost, "x", "q")
	scenario.Must(err, "bindings")
	scenario.Equal("a.#", between[0].RoutingKey, "routing key")
	limit := rabbithole.Policy{Pattern: "^q", ApplyTo: "queues", Definition: rabbithole.PolicyDefinition{"max-length": 50}}
	expect(201)(client.PutPolicy(vhost, "short", limit))
	until("the policy", func(queue *rabbithole.DetailedQueueInfo) bool { return queue.Policy == "short" })
	expect(204)(client.DeletePolicy(vhost, "short"))
	expect(204)(client.DeleteBinding(vhost, between[0]))
}

func messages() {
	page, err := client.PagedListQueuesWithParameters(url.Values{"page": {"1"}, "name": {"q"}})
	scenario.Must(err, "page")
	scenario.Equal(true, page.TotalCount >= page.FilteredCount && page.ItemCount >= 1, "counts of a page")
	connection, err := timeouts.DialAMQP(scenario.AMQP(), vhost)
	scenario.Must(err, "dial")
	channel, err := connection.Channel()
	scenario.Must(err, "channel")
	scenario.Must(channel.Confirm(false), "confirm")
	confirm, err := channel.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: []byte("m")})
	scenario.Must(err, "publish")
	scenario.Equal(true, confirm.Wait(), "confirmed")
	until("a ready message", func(queue *rabbithole.DetailedQueueInfo) bool { return queue.MessagesReady == 1 })
	expect(204)(client.PurgeQueue(vhost, "q"))
	scenario.Must(connection.Close(), "close")
}

func connections() {
	connection, err := timeouts.DialAMQP(scenario.AMQP(), vhost)
	scenario.Must(err, "dial")
	ended := connection.NotifyClose(make(chan *amqp.Error, 1))
	_, err = connection.Channel()
	scenario.Must(err, "channel")
	scenario.Until("the connection is listed and closed", func() bool {
		all, err := client.ListConnections()
		scenario.Must(err, "connections")
		for _, one := range all {
			if one.Vhost == vhost && one.State == "running" && one.Channels == 1 {
				expect(204)(client.CloseConnection(one.Name))
			}
		}
		select {
		case reason := <-ended:
			scenario.Equal(320, reason.Code, "code of the close")
			return true
		default:
			return false
		}
	})
}

func definitions() {
	exported, err := client.ListDefinitions()
	scenario.Must(err, "definitions")
	var ours []rabbithole.QueueInfo
	for _, queue := range *exported.Queues {
		if queue.Vhost == vhost {
			ours = append(ours, queue)
		}
	}
	scenario.Equal(1, len(ours), "exported queues")
	expect(204)(client.DeleteQueue(vhost, "q"))
	// The client would lose the users of permissions, so only queues are sent back.
	expect(204)(client.UploadDefinitions(&rabbithole.ExportedDefinitions{
		Queues:    &ours,
		Policies:  &[]rabbithole.PolicyDefinition{},
		Exchanges: &[]rabbithole.ExchangeInfo{},
		Bindings:  &[]rabbithole.BindingInfo{},
	}))
	queue, err := client.GetQueue(vhost, "q")
	scenario.Must(err, "the imported queue")
	scenario.Equal(true, queue.Durable, "durable")
}

func remove() {
	expect(204)(client.DeleteUser(vhost))
	expect(204)(client.DeleteVhost(vhost))
	_, err := client.GetVhost(vhost)
	refusal, isRefused := err.(rabbithole.ErrorResponse)
	scenario.Equal(true, isRefused && refusal.StatusCode == 404, "it is gone")
}
