// Paho needs a newer Go than Debian 12 has.
module conformance/mqtt

go 1.25.0

require (
	conformance v0.0.0
	conformance/amqp10 v0.0.0
	github.com/Azure/go-amqp v1.7.0
	github.com/eclipse/paho.golang v0.23.0
	github.com/eclipse/paho.mqtt.golang v1.5.2
)

require (
	github.com/go-stomp/stomp/v3 v3.1.3 // indirect
	github.com/gorilla/websocket v1.5.3 // indirect
	github.com/rabbitmq/amqp091-go v1.17.0 // indirect
	golang.org/x/net v0.55.0 // indirect
	golang.org/x/sync v0.19.0 // indirect
)

replace (
	conformance => ../
	conformance/amqp10 => ../amqp10
)
