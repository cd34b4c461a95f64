// The clients of AMQP 1.0 need a newer Go than the others.
module conformance/amqp10

go 1.25

require (
	conformance v0.0.0
	github.com/Azure/go-amqp v1.7.0
	github.com/go-stomp/stomp/v3 v3.1.3
	github.com/rabbitmq/amqp091-go v1.17.0
	github.com/rabbitmq/rabbitmq-amqp-go-client v0.4.0
)

require github.com/google/uuid v1.6.0 // indirect

replace conformance => ../
