# Ruby's client: confirms, returns, consumers with manual acks, errors, and the recovery after a restart.

require "bunny"
require_relative "timeouts"

ARGUMENTS = ARGV.to_h { |word| word.split("=", 2) }

def name(base)
  base + ARGUMENTS.fetch("run", "")
end

def ok(what)
  puts "ok #{what}"
  $stdout.flush
end

def equal(expected, actual, what)
  raise "#{what}: expected #{expected.inspect}, found #{actual.inspect}" unless expected == actual
end

def publish(connection)
  channel = connection.create_channel
  channel.confirm_select
  exchange = channel.topic(name("bunny.weather"), auto_delete: true)
  queue = channel.queue("", exclusive: true).bind(exchange, routing_key: "americas.#")
  returned = Queue.new
  exchange.on_return { |info, _, content| returned << [info.reply_text, content] }
  headers = { "degrees" => 21, "sunny" => true, "places" => ["Boston", { "km" => 1.5 }] }
  exchange.publish("warm", routing_key: "americas.north", persistent: true, headers: headers)
  exchange.publish("lost", routing_key: "europe", mandatory: true)
  equal(true, channel.wait_for_confirms, "all confirmed")
  equal(["NO_ROUTE", "lost"], returned.pop, "return")
  _, properties, body = queue.pop
  equal(["warm", headers], [body, properties.headers], "message")
  channel.close
  ok "topic exchange, confirm, return"
end

def consume(connection)
  channel = connection.create_channel
  channel.prefetch(5)
  dead = channel.queue("", exclusive: true)
  arguments = { "x-dead-letter-exchange" => "", "x-dead-letter-routing-key" => dead.name }
  queue = channel.queue("", exclusive: true, arguments: arguments)
  done = Queue.new
  queue.subscribe(manual_ack: true) do |delivery, _, body|
    if body == "9"
      channel.reject(delivery.delivery_tag)
    elsif delivery.redelivered? || body != "5"
      channel.ack(delivery.delivery_tag)
      done << body
    else
      channel.nack(delivery.delivery_tag, false, true)
    end
  end
  10.times { |number| queue.publish(number.to_s) }
  equal(("0".."8").to_a, Array.new(9) { done.pop }.sort, "acknowledged")
  buried = nil
  sleep 0.01 until (buried = dead.pop)[2]
  equal(["9", "rejected"], [buried[2], buried[1].headers["x-death"][0]["reason"]], "dead letter")
  channel.close
  ok "consumer with manual acks"
end

def errors(connection)
  channel = connection.create_channel
  begin
    channel.queue_declare(name("bunny.missing"), passive: true)
    raise "a missing queue was found"
  rescue Bunny::NotFound => refused
    equal("NOT_FOUND - no queue '#{name('bunny.missing')}' in vhost '/'", refused.message, "text")
  end
  ok "errors"
end

def recover(connection)
  channel = connection.create_channel
  queue = channel.queue(name("bunny.recovered"), durable: true)
  received = Queue.new
  queue.subscribe { |_, _, body| received << body }
  puts "KILL ME"
  $stdout.flush
  equal("RESTARTED", $stdin.gets.strip, "answer of the harness")
  # A message is lost if the client has not noticed the broken connection.
  while received.empty?
    begin
      queue.publish("after")
    rescue Bunny::ConnectionClosedError, Bunny::ChannelAlreadyClosed, Bunny::NetworkFailure
      nil
    end
    sleep 0.1
  end
  equal("after", received.pop, "the consumer was restored")
  queue.delete
  ok "recovery"
end

host = ARGUMENTS.fetch("host", "127.0.0.1")
options = { host: host, port: ARGUMENTS["amqp"].to_i, network_recovery_interval: 0.2, log_level: :fatal }
connection = Bunny.new(options.merge(BUNNY_TIMEOUTS)).start
[method(:publish), method(:consume), method(:errors), method(:recover)].each { |part| part.call(connection) }
connection.close
puts "passed"
